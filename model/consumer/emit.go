package consumer

import (
	"weir/model/effect"
	"weir/model/jsapi"
)

// Emit adds an effect of the current command. The pointer is valid until the next effect is added.
func (b *Batch) Emit(kind effect.Kind) *effect.Effect {
	e := b.Out.Add(kind)
	e.Cmd = b.Cmd
	return e
}

// Result adds the result of the current command.
func (b *Batch) Result() *effect.Effect { return b.Emit(effect.Result) }

// Reject answers the current command with an error.
func (b *Batch) Reject(err *jsapi.Error) { b.Result().Err = err }
