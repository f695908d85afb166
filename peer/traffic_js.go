package peer

import "sync/atomic"

var bytesSent, bytesReceived atomic.Int64

// BrowserTraffic returns the bytes that all hosts of this program have given to the browser's connections, and got from
// them. The headers that the browser and the network add are not among them.
func BrowserTraffic() (sent, received int64) { return bytesSent.Load(), bytesReceived.Load() }
