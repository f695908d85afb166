package peer

import (
	"log/slog"

	"github.com/libp2p/go-libp2p/gologshim"
)

// LogTo sends libp2p's own log to h, for the whole process. It silences the DHT's log, which cannot be redirected. By
// default, libp2p's errors go to standard error. Call LogTo before creating the first Host. It does not affect
// Config.Log.
func LogTo(h slog.Handler) {
	gologshim.SetDefaultHandler(h)
	silenceDHT()
}
