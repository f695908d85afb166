// Command shoal trains one neural network on several peers.
package main

import "shoal/cmd/shoal/internal/cli"

func main() { cli.Main() }
