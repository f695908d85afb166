package metrics

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"shoal/report"
	"shoal/status"
)

// metric is one number of a status.
type metric struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*status.Status) float64
}

var (
	runInfo = describe("shoal_run_info", "1, with the run and this peer as labels.", "run_id", "name", "peer")
	// This counter keeps its own total, because a status lists only recent faults.
	faultsTotal = describe("shoal_faults_total", "Peers removed from the run, as far as this peer knows.")
	bytesTotal  = describe("shoal_bytes_total", "Bytes sent or received since this peer joined.",
		"class", "codec", "direction")
)

// fromStatus lists the metrics that have no labels. NaN values are not exported.
var fromStatus = []metric{
	gauge("shoal_step", "Last committed step, from 1.", func(s *status.Status) float64 { return float64(s.Step) }),
	gauge("shoal_steps", "Total steps in the run.", func(s *status.Status) float64 { return float64(s.Steps) }),
	gauge("shoal_loss", "Mean loss of the last committed step; missing while it is not finite.",
		func(s *status.Status) float64 { return float64(s.Loss) }),
	gauge("shoal_eval_loss", "Held-out loss of the latest evaluation.",
		ofEval(func(v *report.StepEval) float64 { return float64(v.Loss) })),
	gauge("shoal_eval_accuracy", "Held-out accuracy of the latest evaluation, from 0 to 1.",
		ofEval(func(v *report.StepEval) float64 { return v.Accuracy })),
	gauge("shoal_eval_step", "Step of the latest evaluation.",
		ofEval(func(v *report.StepEval) float64 { return float64(v.Step) })),
	counter("shoal_samples_total", "Samples that the run has committed since this peer joined.",
		func(s *status.Status) float64 { return float64(s.SamplesAdded) }),
	gauge("shoal_samples_per_second", "Samples per second of the whole run over the last ten seconds.",
		func(s *status.Status) float64 { return s.SamplesPerSecond }),
	counter("shoal_retries_total", "Attempts repeated with different exponents since this peer joined.",
		func(s *status.Status) float64 { return float64(s.Retries) }),

	gauge("shoal_view", "Number of the view.", func(s *status.Status) float64 { return float64(s.View) }),
	gauge("shoal_generation", "Generation of the log: how often the run was recovered.",
		func(s *status.Status) float64 { return float64(s.Generation) }),
	gauge("shoal_applied_entries", "Entries of the log that this peer has applied.",
		func(s *status.Status) float64 { return float64(s.Applied) }),
	gauge("shoal_members", "Peers in the view.", func(s *status.Status) float64 { return float64(s.InView()) }),
	gauge("shoal_voters", "Daemons that keep the log.", func(s *status.Status) float64 { return float64(s.Voters) }),
	gauge("shoal_leader", "1 if this peer leads the log.",
		func(s *status.Status) float64 { return truth(s.Leader != "" && s.Leader == s.Peer) }),
	gauge("shoal_survivable_deaths", "Simultaneous deaths of any peers that the run survives.",
		func(s *status.Status) float64 { return float64(s.Survives) }),
	gauge("shoal_redundancy", "Fewest backups that any shard has.",
		func(s *status.Status) float64 { return float64(s.Redundancy) }),
	gauge("shoal_redundancy_wanted", "Backups that each shard should have.",
		func(s *status.Status) float64 { return float64(s.Wanted) }),
	gauge("shoal_fills_left", "Ranges that members have yet to receive.",
		func(s *status.Status) float64 { return float64(s.ToFill()) }),
	gauge("shoal_waiting_for_peers", "Peers that this one waits for.",
		func(s *status.Status) float64 { return float64(len(s.Waiting)) }),
	gauge("shoal_stuck", "1 while the run can't continue.",
		func(s *status.Status) float64 { return truth(s.Stuck != "") }),

	gauge("shoal_owned_bytes", "Bytes of parameters and optimizer state that this peer owns.",
		func(s *status.Status) float64 { return float64(own(s).Owned) }),
	gauge("shoal_backed_up_bytes", "Bytes of parameters and optimizer state that this peer keeps for others.",
		func(s *status.Status) float64 { return float64(own(s).BackedUp) }),
	gauge("shoal_open_streams", "Open libp2p streams.", func(s *status.Status) float64 { return float64(s.Streams) }),
	gauge("shoal_open_connections", "Open connections to other peers.",
		func(s *status.Status) float64 { return float64(s.Connections) }),
	gauge("shoal_carried_peers", "Members that this peer reaches only through a third one.", carriedPeers),
	gauge("shoal_carrying_connections", "Connections that this peer carries between two others.",
		func(s *status.Status) float64 { return float64(s.Relaying.Circuits) }),
	counter("shoal_carrying_bytes_total", "Bytes that this peer has carried for others.",
		func(s *status.Status) float64 { return float64(s.Relaying.Bytes) }),
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

func gauge(name, help string, value func(*status.Status) float64) metric {
	return metric{describe(name, help), prometheus.GaugeValue, value}
}

func counter(name, help string, value func(*status.Status) float64) metric {
	return metric{describe(name, help), prometheus.CounterValue, value}
}

// ofEval reads a value from the latest evaluation. It gives NaN before the first.
func ofEval(value func(*report.StepEval) float64) func(*status.Status) float64 {
	return func(s *status.Status) float64 {
		if s.Eval == nil {
			return math.NaN()
		}
		return value(s.Eval)
	}
}

// own returns this peer's entry in s.Members, or the zero value if it has not joined yet.
func own(s *status.Status) status.Member {
	for _, m := range s.Members {
		if m.Peer == s.Peer {
			return m
		}
	}
	return status.Member{}
}

func carriedPeers(s *status.Status) (n float64) {
	for _, m := range s.Members {
		n += truth(m.Carrier != "")
	}
	return n
}

func truth(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
