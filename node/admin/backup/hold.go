package backup

import (
	"context"
	"errors"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/importer"
)

// hold is an exchange that waits for its archive. It sends padding meanwhile, or the server would take the command for dead.
type hold struct {
	to *importer.Upload
	// stop ends the padding. stopped has its error, if any, and is then closed.
	stop    context.CancelFunc
	stopped chan error
}

// hold begins the exchange of a stream. The caller defers release.
func (m *Missing) hold(ctx context.Context, u *undoing) (*hold, error) {
	// The first ticket has lapsed if the cluster has elected a leader while the user was reading.
	ticket, err := m.Server.Ticket(ctx, u.before.Name)
	if err != nil {
		return nil, err
	}
	if ticket.Label == u.label && u.result.config.Retention != jsapi.LimitsRetention { // see Missing.check
		return nil, errors.New("another run has just given it the messages of this point back")
	}
	to, err := m.Server.Exchange(ctx, u.before.Name, jsapi.ExchangeRequest{Ticket: ticket.Ticket, Label: u.label})
	if err != nil {
		return nil, err
	}

	padding, stop := context.WithCancel(ctx)
	h := &hold{to: to, stop: stop, stopped: make(chan error, 1)}
	go func() {
		defer close(h.stopped)
		for sleep(padding, keepAlive); padding.Err() == nil; sleep(padding, keepAlive) {
			if err := to.Send(ctx, archive.AppendPadding(nil)); err != nil {
				h.stopped <- err
				return
			}
		}
	}()
	return h, nil
}

// stopPadding leaves the upload to the caller, unless it has failed.
func (h *hold) stopPadding() error {
	h.stop()
	return <-h.stopped
}

// release ends the hold, unless the stream has been exchanged.
func (h *hold) release() {
	_ = h.stopPadding() // then the server has ended the hold, or soon will
	h.to.Abort()
}
