package broker

import (
	"maps"
	"slices"

	"weir/spec/ident"
)

// delegatedClients finds the connections that the callout service of an account has admitted. They may be in any account, but a new JWT
// of the service's account can revoke the user that they have presented. The zero value is empty.
type delegatedClients struct {
	// Both maps have the same connections, and no set is empty.
	serviceOf map[ident.Conn]string
	byService map[string]map[ident.Conn]struct{}
}

// set records the account of the service that has admitted a connection. With "", it forgets the connection.
func (d *delegatedClients) set(id ident.Conn, service string) {
	if was, found := d.serviceOf[id]; found {
		delete(d.serviceOf, id)
		if delete(d.byService[was], id); len(d.byService[was]) == 0 {
			delete(d.byService, was)
		}
	}
	if service == "" {
		return
	}

	if d.serviceOf == nil {
		d.serviceOf, d.byService = map[ident.Conn]string{}, map[string]map[ident.Conn]struct{}{}
	}
	if d.byService[service] == nil {
		d.byService[service] = map[ident.Conn]struct{}{}
	}
	d.serviceOf[id], d.byService[service][id] = service, struct{}{}
}

// of returns the connections that the service of an account has admitted, in order.
func (d *delegatedClients) of(service string) []ident.Conn {
	return slices.Sorted(maps.Keys(d.byService[service]))
}
