package e2e

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"shoal/internal/testing/need"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
)

// slowLAN is a lan with limited bandwidth and added latency. The kernel's token bucket filter (tbf) limits the rate. A
// switch in this process delays each frame, because many systems lack netem.
type slowLAN struct {
	*lan
	ports []*slowPort
	delay time.Duration
	homes map[[6]byte]*slowPort // by MAC address
	stop  chan struct{}         // ends the switch
	ended chan struct{}
}

// slowPort is the switch's end of a cable.
type slowPort struct {
	socket int
	queue  []frame // frames waiting for delivery
}

type frame struct {
	due  time.Time
	data []byte // starts with a virtio header, which lists pending checksum and segmentation work
}

const (
	// switchTick is the switch's polling interval. Waking up for every frame costs 25% more CPU time, which the peers
	// under test need.
	switchTick = time.Millisecond

	virtioHeader = 10
	frameQueue   = 4096      // queue length per port; more than arrive during one delay
	socketBytes  = 16 << 20  // socket buffer size; large enough that tbf fills up first
	largestFrame = 128 << 10 // before segmentation
)

// newSlowLAN creates n machines with links of the given rate, such as "100mbit". They are removed when the test ends.
func newSlowLAN(t *testing.T, n int, rate string, delay time.Duration) *slowLAN {
	t.Helper()
	need.Root(t)
	need.Program(t, "tc")
	l := &slowLAN{lan: newLAN(t, n), delay: delay, homes: map[[6]byte]*slowPort{}, stop: make(chan struct{}),
		ended: make(chan struct{})}
	for i, machine := range l.machines {
		l.ip("-n", l.hub, "link", "set", port(i), "nomaster")
		l.shape(machine, "shoal0", rate)
		l.shape(l.hub, port(i), rate)
	}
	t.Cleanup(func() {
		for _, p := range l.ports {
			unix.Close(p.socket)
		}
	})
	for i := range l.machines {
		socket, err := l.socket(port(i))
		if err != nil {
			need.Skip(t, "packet sockets", err)
		}
		l.ports = append(l.ports, &slowPort{socket: socket})
	}
	go l.carry()
	t.Cleanup(func() {
		close(l.stop)
		<-l.ended
	})
	return l
}

// shape limits a device's outgoing rate.
func (l *slowLAN) shape(namespace, device, rate string) {
	l.t.Helper()
	out, err := exec.Command("tc", "-n", namespace, "qdisc", "add", "dev", device, "root", "tbf", "rate", rate,
		"burst", "64kb", "latency", "50ms").CombinedOutput()
	if err != nil {
		need.Skip(l.t, "traffic shaping in the kernel", string(out))
	}
}

// inNamespace calls f on a thread that is in a network namespace.
func inNamespace(name string, f func() error) error {
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer home.Close()
	there, err := os.Open("/run/netns/" + name)
	if err != nil {
		return err
	}
	defer there.Close()
	if err := unix.Setns(int(there.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	err = f()
	if back := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); back != nil {
		return errors.Join(err, back) // the thread stays locked, and ends with its goroutine
	}
	runtime.UnlockOSThread()
	return err
}

// socket opens a raw socket that sends and receives all frames on one of the hub's devices.
func (l *slowLAN) socket(device string) (fd int, err error) {
	err = inNamespace(l.hub, func() error {
		dev, err := net.InterfaceByName(device)
		if err != nil {
			return err
		}
		if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0); err != nil {
			return err
		}
		all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
		return errors.Join(
			unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1),
			unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, socketBytes),
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, socketBytes),
			unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: dev.Index}))
	})
	return fd, err
}

// carry runs the switch, at real-time priority if the system allows it. If the switch had to wait for a CPU, the jitter
// would slow TCP down.
func (l *slowLAN) carry() {
	defer close(l.ended)
	runtime.LockOSThread() // and never unlocked: the thread ends here
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0); err != nil {
		l.t.Logf("the switch runs at normal priority: %v", err)
	}
	tick := unix.NsecToTimespec(switchTick.Nanoseconds())
	buf := make([]byte, largestFrame)
	for {
		select {
		case <-l.stop:
			return
		default:
			_ = unix.Nanosleep(&tick, nil)
		}
		now := time.Now()
		for _, p := range l.ports {
			l.read(p, now, buf)
		}
		for _, p := range l.ports {
			p.write(now)
		}
	}
}

// read queues the frames that a machine has sent.
func (l *slowLAN) read(from *slowPort, now time.Time, buf []byte) {
	for {
		n, err := unix.Read(from.socket, buf)
		if err != nil { // no more frames
			return
		}
		if n < virtioHeader+14 {
			continue
		}
		f := frame{now.Add(l.delay), slices.Clone(buf[:n])}
		for _, to := range l.route(from, [6]byte(f.data[virtioHeader:]), [6]byte(f.data[virtioHeader+6:])) {
			if len(to.queue) < frameQueue { // a full switch drops frames
				to.queue = append(to.queue, f)
			}
		}
	}
}

// route learns the sender's port and returns the ports to forward to. Frames for unknown addresses go to all others.
func (l *slowLAN) route(from *slowPort, to, sender [6]byte) (list []*slowPort) {
	l.homes[sender] = from
	if p := l.homes[to]; p != nil {
		return []*slowPort{p}
	}
	return slices.DeleteFunc(slices.Clone(l.ports), func(p *slowPort) bool { return p == from })
}

// write delivers the frames that are due.
func (p *slowPort) write(now time.Time) {
	for len(p.queue) > 0 && !p.queue[0].due.After(now) {
		_, _ = unix.Write(p.socket, p.queue[0].data) // dropped if tbf is full
		p.queue = p.queue[1:]
	}
}

// carried returns the total bytes that a device has sent, including headers, as counted by its tbf.
func (l *slowLAN) carried(namespace, device string) int64 {
	l.t.Helper()
	text, err := exec.Command("tc", "-n", namespace, "-s", "-j", "qdisc", "show", "dev", device).Output()
	var list []struct{ Bytes int64 }
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	if err != nil || len(list) != 1 {
		l.t.Fatalf("what %s has carried: %v, %s", device, err, text)
	}
	return list[0].Bytes
}

// traffic returns two figures per machine: bytes sent and bytes received.
func (l *slowLAN) traffic() (list []int64) {
	for i, machine := range l.machines {
		list = append(list, l.carried(machine, "shoal0"), l.carried(l.hub, port(i)))
	}
	return list
}

// TestSlowLAN tests the fixture: connecting takes two delays, and a transfer runs at the configured rate.
func TestSlowLAN(t *testing.T) {
	speed.Mark(t)
	tier.NeedLong(t)
	const rate, bytes, delay = 100e6, 10 << 20, 20 * time.Millisecond
	l := newSlowLAN(t, 2, "100mbit", delay)
	var server net.Listener
	var client net.Conn
	if err := inNamespace(l.machines[0], func() (err error) {
		server, err = net.Listen("tcp4", "10.77.0.1:0")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	first := time.Now()
	dial := func() (err error) {
		client, err = net.Dial("tcp4", server.Addr().String())
		return err
	}
	if err := inNamespace(l.machines[1], dial); err != nil {
		t.Fatal(err)
	}
	client.Close() // the first connection includes an ARP lookup
	begin := time.Now()
	if err := inNamespace(l.machines[1], dial); err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	connecting := time.Since(begin)
	if connecting < 2*delay {
		t.Errorf("connecting took %v (the first time %v), want at least %v", connecting, begin.Sub(first), 2*delay)
	}
	speed.Limit(t, connecting <= 6*delay, "connecting took %v, want a little over %v", connecting, 2*delay)
	var there []net.Conn
	for range 2 {
		conn, err := server.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		there = append(there, conn)
	}
	begin = time.Now()
	go client.Write(make([]byte, bytes))
	if _, err := io.ReadFull(there[1], make([]byte, bytes)); err != nil {
		t.Fatal(err)
	}
	took, want := time.Since(begin).Seconds(), bytes*8/rate
	if n := slices.Max(l.traffic()); n < bytes || n > bytes+bytes/8 {
		t.Errorf("the link has carried %d bytes of %d", n, bytes)
	}
	t.Logf("%d bytes took %.3f s", bytes, took)
	if took < want {
		t.Errorf("%d bytes took %.2f s, want at least %.2f s", bytes, took, want)
	}
	speed.Limit(t, took <= 2*want, "%d bytes took %.2f s, want %.2f s", bytes, took, want)
}
