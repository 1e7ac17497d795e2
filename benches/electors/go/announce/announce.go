// Package announce tells who started an elector where it listens.
package announce

import (
	"fmt"
	"net"
)

// Listener prints "NAME ADDRESS" on stdout.
func Listener(name string, listener net.Listener) { fmt.Println(name, listener.Addr()) }
