package cluster

import (
	"strings"
	"testing"
)

func environment(text string) func(string) string {
	return func(name string) string {
		for pair := range strings.FieldsSeq(text) {
			if value, ok := strings.CutPrefix(pair, name+"="); ok {
				return value
			}
		}
		return ""
	}
}

func TestRead(t *testing.T) {
	const torch = "RANK=2 WORLD_SIZE=4 MASTER_ADDR=head MASTER_PORT=29500 "
	const slurm = "SLURM_PROCID=6 SLURM_NTASKS=7 SLURM_JOB_ID=1234567 "
	const pod = "KUBERNETES_SERVICE_HOST=10.96.0.1"
	for _, tc := range []struct {
		env, host string
		want      Place
	}{
		{"", "laptop-2", Place{Rank: -1}},
		{torch, "", Place{Rank: 2, Peers: 4, At: "head:29500"}},
		{torch + "TORCHELASTIC_USE_AGENT_STORE=True TORCHELASTIC_RUN_ID=none LOCAL_WORLD_SIZE=2", "",
			Place{Rank: 2, Peers: 4, At: "head:29501", Here: 2}},
		{torch + slurm, "", Place{Rank: 2, Peers: 4, At: "head:29500", Job: "1234567"}},
		{"RANK=0 MASTER_ADDR=fd00::1 TORCHELASTIC_RUN_ID=a", "", Place{At: "[fd00::1]:4001", Job: "a"}},
		{slurm + "SLURM_JOB_NODELIST=gpu[07-09,12],cpu1 SLURM_TASKS_PER_NODE=2(x3),1 SLURM_NODEID=3 SLURM_CPUS_PER_TASK=8",
			"", Place{Rank: 6, Peers: 7, At: "gpu07:24567", Job: "1234567", Here: 1, Cores: 8}},
		{slurm + "SLURM_JOB_NODELIST=a,b SLURM_STEP_NODELIST=r[1,3]n[02-04] SLURM_TASKS_PER_NODE=2(x3),1 SLURM_NODEID=2", "",
			Place{Rank: 6, Peers: 7, At: "r1n02:24567", Job: "1234567", Here: 2}},
		{pod, "my-run-3.peers.default.svc.cluster.local",
			Place{Rank: 3, At: "my-run-0.peers.default.svc.cluster.local:4001", Job: "my-run"}},
		{pod, "digits-0", Place{At: "digits-0.digits:4001", Job: "digits"}},
		{pod, "web-5d4f-x7k2p", Place{Rank: -1}},
	} {
		if got, err := Read(environment(tc.env), tc.host); err != nil || got != tc.want {
			t.Errorf("%s on %s: %+v, %v; want %+v", tc.env, tc.host, got, err, tc.want)
		}
	}
	if _, err := Read(environment("RANK=-1"), ""); err == nil || !strings.Contains(err.Error(), `RANK is "-1"`) {
		t.Errorf("a negative rank: %v", err)
	}
}
