package cli

import (
	"fmt"
	"sync"

	"shoal"
	"shoal/cmd/shoal/internal/localapi"
	"shoal/cmd/shoal/internal/metrics"
	"shoal/fsdp"
	"shoal/internal/version"
)

// observe exposes the run's status to the user's other processes. If metricsAt is not empty, it also serves metrics at
// that address. The caller must call end when the run is over.
func observe(cfg *shoal.Config, obs *observers, metricsAt string) (end func(), err error) {
	notice := func(text string) {
		if cfg.OnNotice != nil {
			cfg.OnNotice(text)
		}
	}
	var exporter *metrics.Exporter
	if metricsAt != "" {
		if exporter, err = metrics.Serve(metricsAt, version.Version); err != nil {
			return nil, wrongInput{fmt.Errorf("--metrics: %w: "+
				"give an address of this machine with a free port, as in 127.0.0.1:9464", err)}
		}
		notice("metrics are at " + exporter.URL())
		traced := cfg.Trace
		cfg.Trace = func(e fsdp.Event) {
			exporter.Phase(string(e.Kind), e.End-e.Start)
			if traced != nil {
				traced(e)
			}
		}
	}
	var mu sync.Mutex
	var server *localapi.Server
	obs.add(func(l *shoal.Live) {
		if exporter != nil {
			exporter.Run(l.Status)
		}
		s, err := localapi.Serve(inviting{liveWithFlags{l}, obs.invitation})
		if err != nil {
			notice(fmt.Sprintf("`shoal status` won't find this process: %v", err))
			return
		}
		mu.Lock()
		defer mu.Unlock()
		server = s
	})
	return func() {
		if exporter != nil {
			exporter.Close()
		}
		mu.Lock()
		defer mu.Unlock()
		if server != nil {
			server.Close()
			server = nil
		}
	}, nil
}
