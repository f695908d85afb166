// Package arena divides a range of addresses among buffers of any size. It touches no memory itself.
package arena
