package mirror

import (
	"context"
	"errors"

	"shoal/internal/checkpoint"
	"shoal/internal/text"
)

// Client talks to one peer's Server. It is a checkpoint.Source, and is not safe for concurrent use.
type Client struct {
	Context     context.Context // ends all its calls, and closes its stream
	Transport   Transport
	Run, Secret string
	Peer        string
	Addrs       []string
	Heard       func()          // called when bytes arrive; may be nil
	Read        func(bytes int) // called after each read of a file; may be nil

	conn    *stream // its Conn is nil while there is none
	unwatch func() bool
}

// RefusedError is a server's answer to a request that it can't serve.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return e.Reason }

// List returns what the peer has.
func (c *Client) List() ([]checkpoint.Listing, error) {
	r, err := c.ask(request{Kind: kindList}, nil)
	return r.Listings, err
}

// ReadAt implements checkpoint.Source.
func (c *Client) ReadAt(step int, f checkpoint.File, p []byte, offset int64) error {
	for {
		n := min(len(p), maxRead)
		if _, err := c.ask(request{Kind: kindRead, Step: step, File: f, Offset: offset, Length: n}, p[:n]); err != nil {
			return err
		}
		if c.Read != nil {
			c.Read(n)
		}
		if p, offset = p[n:], offset+int64(n); len(p) == 0 {
			return nil
		}
	}
}

// Arrive tells the starting peer that this one is there, at addrs. It waits until that peer has chosen a checkpoint
// to resume from, and returns the run's description.
func (c *Client) Arrive(addrs []string) (run []byte, err error) {
	r, err := c.ask(request{Kind: kindArrive, Addrs: addrs}, nil)
	return r.Run, err
}

// Compare tells the peer this one's standing, and returns that of the peer.
func (c *Client) Compare(own Standing) (Standing, error) {
	r, err := c.ask(request{Kind: kindCompare, Standing: own}, nil)
	return r.Standing, err
}

// ask sends a request until it is answered, and reads the bytes that follow the reply into body. A broken stream is
// replaced once, because the server closes one that has been idle.
func (c *Client) ask(q request, body []byte) (r reply, err error) {
	for broken := false; ; {
		r, err = c.exchange(q, body)
		switch {
		case err == nil && r.Refused != "":
			return r, &RefusedError{text.Line(r.Refused)}
		case err == nil && !r.Again:
			return r, nil
		case err != nil:
			c.Close()
			if broken || c.Context.Err() != nil {
				return r, errors.Join(context.Cause(c.Context), err)
			}
		}
		broken = err != nil
	}
}

func (c *Client) exchange(q request, body []byte) (r reply, err error) {
	if c.conn == nil {
		conn, err := c.Transport.Open(c.Context, c.Peer, c.Addrs, Protocol)
		if err != nil {
			return r, err
		}
		c.conn, c.unwatch = newStream(conn), context.AfterFunc(c.Context, func() { conn.Close() })
		if c.Heard != nil {
			c.conn.Received = func(int) { c.Heard() }
		}
		if err := c.conn.send(hello{c.Run, c.Secret}); err != nil {
			return r, err
		}
	}
	if err = c.conn.send(q); err == nil {
		err = c.conn.receive(&r, maxReply)
	}
	if err == nil && r.Refused == "" && !r.Again {
		err = c.conn.ReadFull(body)
	}
	return r, err
}

// Close closes the stream. The next call opens another.
func (c *Client) Close() {
	if c.conn != nil {
		c.unwatch()
		c.conn.Close()
		c.conn = nil
	}
}
