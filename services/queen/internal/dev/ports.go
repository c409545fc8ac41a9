package dev

import (
	"fmt"

	"github.com/queenmq/queen/pkg/freeport"
)

// port is a listening port on loopback.
type port struct {
	setting string // the variable or flag that sets it
	number  int
	fixed   bool // must not be replaced by a free port
}

func (p port) address() string { return freeport.Address(p.number) }

// choosePorts checks that the fixed ports are free, and replaces the other ports if they are taken.
// A second `queen dev` therefore needs only its own --dir and --port.
func (c *config) choosePorts() error {
	ports := []*port{&c.api, &c.brokerOps, &c.maintainerOps, &c.sweeperOps, &c.brokerMesh, &c.sweeperMesh}
	used := map[int]string{}
	for _, p := range ports {
		if !p.fixed {
			continue
		}
		if other, ok := used[p.number]; ok {
			return fmt.Errorf("%s and %s are both %d; they need different ports", other, p.setting, p.number)
		}
		if err := freeport.Try(p.number); err != nil {
			return fmt.Errorf("cannot listen on port %d (%w); choose another one with %s=NUMBER", p.number, err, p.setting)
		}
		used[p.number] = p.setting
	}
	for _, p := range ports {
		if p.fixed || used[p.number] == "" && freeport.Try(p.number) == nil {
			continue
		}
		var err error
		if p.number, err = freeport.Reserve(); err != nil {
			return err
		}
	}
	return nil
}
