package kernel

import "sync"

// Class says what a buffer holds, for the report's memory table.
type Class uint8

const (
	Parameters   Class = iota // this peer's shard of the parameters: the master copy and the copy it sends
	Gradients                 // this peer's shard of the reduced gradient
	Optimizer                 // this peer's shard of the optimizer state
	Backups                   // shards held for others
	Gathered                  // gathered units and their receive buffers
	GradientWork              // whole-unit gradients before they are reduced
	Activations               // stage inputs and what a stage keeps for its backward pass
	Other                     // everything else
	NumClasses
)

func (c Class) String() string {
	return [...]string{"parameters", "gradients", "optimizer", "backups", "gathered", "gradient work", "activations",
		"other", "?"}[min(c, NumClasses)]
}

// Meter counts live and peak bytes by buffer class. The zero value is ready, and it is safe for concurrent use.
type Meter struct {
	mu         sync.Mutex
	live, peak [NumClasses]int64
	all, most  int64 // live and peak bytes over all classes
	whole      *Meter
}

// Within makes m also add all future changes to whole. Use it when m's device is part of another device.
func (m *Meter) Within(whole *Meter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.whole = whole
}

// Add counts n more bytes of class c (fewer if n is negative).
func (m *Meter) Add(c Class, n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.live[c] += n
	m.peak[c] = max(m.peak[c], m.live[c])
	m.all += n
	m.most = max(m.most, m.all)
	if m.whole != nil {
		m.whole.Add(c, n)
	}
}

// Live returns the number of bytes of class c in use now.
func (m *Meter) Live(c Class) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.live[c]
}

// Peak returns the largest value that Live(c) has had.
func (m *Meter) Peak(c Class) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.peak[c]
}

// Most returns the peak of the total live bytes over all classes.
func (m *Meter) Most() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.most
}
