package world

import (
	"fmt"
	"slices"

	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

// OnClaims passes to take the requests about account JWTs that engines leave to their hosts. It is called during a step of the server, so
// take must not act on that server before a later event.
func (w *World) OnClaims(take func(server int, request event.Claims)) { w.takeClaims = take }

func (m *machine) claims(request event.Claims) {
	if m.w.takeClaims != nil {
		m.w.takeClaims(m.Index, request)
	}
}

// UpdateAccounts adds, replaces and deletes accounts of an operator, as package host does. shared holds the exports and imports of these
// accounts and of their importers. The server must respond. The accounts get no JetStream.
func (w *World) UpdateAccounts(server int, signed []*auth.Account, deleted []string, shared []exports.Account) {
	m := w.machines[server]
	w.trace.Note("update of accounts on " + m.Name)
	m.step() // the readers hand over what they hold before the engine is touched

	e := m.Node.Engine()
	reload := event.Reload{
		Accounts:   slices.Clone(deleted),
		Users:      e.Broker().Sessions().Auth.WithAccounts(signed, deleted),
		Judgements: map[ident.Conn]*auth.AuthResult{},
	}
	var accounts []engine.Account
	for _, a := range signed {
		reload.Accounts = append(reload.Accounts, a.Claims.Subject)
		accounts = append(accounts, engine.Account{Name: a.Claims.Subject})
	}
	for _, id := range e.Broker().ReconsiderIn(reload.Accounts, reload.Users, reload.Judgements) {
		reload.Judgements[id].Decide()
	}

	e.UpdateAccounts(accounts, shared)
	e.RemoveAccounts(deleted)
	m.step(event.Input{Kind: event.Reloaded, Reload: &reload})
}

// nonce returns the text that the client of a link has to sign, or "" if the server trusts no operator.
func (m *machine) nonce(l *Link) string {
	if !m.Node.Engine().Broker().Sessions().Auth.HasOperators() {
		return ""
	}
	return fmt.Sprintf("%016x", m.w.key.Draw("nonce", uint64(l.ID)))
}
