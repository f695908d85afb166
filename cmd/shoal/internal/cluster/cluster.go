// Package cluster reads a process's place in a batch job from the environment of torchrun, Slurm or Kubernetes.
package cluster

import (
	"cmp"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
)

// DefaultPort is the first peer's port where the scheduler offers none.
const DefaultPort = 4001

// Place is what the environment says. A field is zero if the environment doesn't say, except that Rank is then -1.
type Place struct {
	Rank  int
	Peers int
	At    string // host:port of rank 0
	Job   string
	Here  int // processes of the job on this machine
	Cores int // cores for this process
}

// Read returns the place of this process. getenv is os.Getenv, and hostname is the machine's full name. torchrun comes
// first, because it is often started by one of the others.
func Read(getenv func(string) string, hostname string) (Place, error) {
	e := &env{getenv: getenv}
	p := Place{Rank: -1}
	switch {
	case getenv("RANK") != "":
		p = e.torchrun()
	case getenv("SLURM_PROCID") != "":
		p = e.slurm()
	case getenv("KUBERNETES_SERVICE_HOST") != "":
		p = kubernetes(hostname)
	}
	return p, e.err
}

type env struct {
	getenv func(string) string
	err    error // the first variable that is not a number
}

// number returns a variable's value, or 0 if it isn't set.
func (e *env) number(name string) int {
	text := strings.TrimSpace(e.getenv(name))
	n, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 31)
	if err != nil && e.err == nil {
		e.err = fmt.Errorf("the variable %s is %.40q, but must be a whole number from 0", name, text)
	}
	return int(n)
}

func (e *env) torchrun() Place {
	p := Place{Rank: e.number("RANK"), Peers: e.number("WORLD_SIZE"), Here: e.number("LOCAL_WORLD_SIZE"),
		Job: e.getenv("SLURM_JOB_ID")}
	if id := e.getenv("TORCHELASTIC_RUN_ID"); id != "" && id != "none" {
		p.Job = id
	}
	port := cmp.Or(e.number("MASTER_PORT"), DefaultPort)
	if e.getenv("TORCHELASTIC_USE_AGENT_STORE") == "True" { // torchrun itself listens on MASTER_PORT
		port++
	}
	if host := e.getenv("MASTER_ADDR"); host != "" {
		p.At = address(strings.Trim(host, "[]"), port)
	}
	return p
}

func (e *env) slurm() Place {
	// Jobs may share a machine, so each takes its own port, below those that Linux hands out.
	const firstPort, ports = 20000, 10000
	p := Place{Rank: e.number("SLURM_PROCID"), Peers: e.number("SLURM_NTASKS"), Job: e.getenv("SLURM_JOB_ID"),
		Cores: e.number("SLURM_CPUS_PER_TASK")}
	p.Here = tasksOnNode(cmp.Or(e.getenv("SLURM_STEP_TASKS_PER_NODE"), e.getenv("SLURM_TASKS_PER_NODE")),
		e.number("SLURM_NODEID"))
	if host := firstHost(cmp.Or(e.getenv("SLURM_STEP_NODELIST"), e.getenv("SLURM_JOB_NODELIST"))); host != "" {
		p.At = address(host, firstPort+e.number("SLURM_JOB_ID")%ports)
	}
	return p
}

var (
	hostRange = regexp.MustCompile(`\[(\d+)[^\]]*\]`)
	taskCount = regexp.MustCompile(`(\d+)(?:\(x(\d+)\))?`)
	podName   = regexp.MustCompile(`^([^.]+)-(\d+)(\..+)?$`)
)

// firstHost returns the first name in a list such as "gpu[07-09,12],cpu1".
func firstHost(list string) string {
	first, _, _ := strings.Cut(hostRange.ReplaceAllString(list, "$1"), ",")
	return first
}

// tasksOnNode reads one node's entry in a list such as "2(x3),1". It returns 0 if there is none.
func tasksOnNode(list string, node int) int {
	for _, m := range taskCount.FindAllStringSubmatch(list, -1) {
		nodes, _ := strconv.Atoi(cmp.Or(m[2], "1")) // the pattern allows only digits
		if node -= nodes; node < 0 {
			tasks, _ := strconv.Atoi(m[1])
			return tasks
		}
	}
	return 0
}

// kubernetes reads the name of a pod in a StatefulSet or an indexed Job: NAME-RANK.SERVICE.NAMESPACE.svc... If the name
// has no domain, it assumes that the service is called NAME too.
func kubernetes(hostname string) Place {
	m := podName.FindStringSubmatch(hostname)
	if m == nil {
		return Place{Rank: -1}
	}
	rank, _ := strconv.Atoi(m[2]) // the pattern allows only digits
	return Place{Rank: rank, Job: m[1], At: address(m[1]+"-0"+cmp.Or(m[3], "."+m[1]), DefaultPort)}
}

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
