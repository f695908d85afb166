package peer

import (
	"io"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// shortQueue limits a socket's unsent bytes, and ignores a connection without a socket.
func TestShortQueue(t *testing.T) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp4", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := shortQueue(c); err != nil {
		t.Fatal(err)
	}
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var limit int
	get := func(fd uintptr) { limit, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) }
	if failed := raw.Control(get); failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	if limit != unsentBytes {
		t.Errorf("%d bytes may wait, want %d", limit, unsentBytes)
	}
	if err := shortQueue(nil); err != nil {
		t.Errorf("a connection without a socket: %v", err)
	}
}

// A socket has a delivery rate once data has been acknowledged. Other connections have none.
func TestDeliveryRate(t *testing.T) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	received := make(chan int64)
	go func() {
		defer close(received)
		if c, err := l.Accept(); err == nil {
			n, _ := io.Copy(io.Discard, io.LimitReader(c, 8<<20))
			received <- n
			c.Close()
		}
	}()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp4", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write(make([]byte, 8<<20)); err != nil {
		t.Fatal(err)
	}
	if n := <-received; n != 8<<20 {
		t.Fatalf("%d bytes arrived", n)
	}
	if rate := deliveryRate(c); rate < 1e6 {
		t.Errorf("%.0f bytes a second over loopback", rate)
	}
	if rate := deliveryRate(nil); rate != 0 {
		t.Errorf("%v bytes a second without a socket", rate)
	}
}
