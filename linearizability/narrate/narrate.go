// Package narrate puts the findings of package witness into words, for readers who know what their clients do and not how a checker works.
package narrate

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"weir/linearizability/history"
	"weir/linearizability/witness"
)

// Gap returns the time between the last two operations of a proof.
func Gap(f witness.Finding) time.Duration {
	n := len(f.Proof)
	if n < 2 {
		return 0
	}
	d := time.Duration(f.Proof[n-1].Call - f.Proof[n-2].Return)
	if d > 10*time.Millisecond {
		return d.Round(time.Millisecond)
	}
	if d < time.Microsecond {
		return d
	}
	return d.Round(time.Microsecond)
}

// Sentence says what is wrong, without a capital letter and without a full stop.
func Sentence(f witness.Finding) string {
	first, last := f.Proof[0], f.Proof[len(f.Proof)-1]
	did := Who(last) + " " + What(last)
	switch f.Class {
	case witness.Lost:
		return did + ". The message was acknowledged, and it is gone"
	case witness.Dropped:
		return did + ". The queue has no work left, but no worker ever acknowledged this message"
	case witness.FloorAhead:
		return fmt.Sprintf("%s, but no worker had acknowledged message %d", did, first.Seq)
	case witness.Conflict:
		return fmt.Sprintf("%s, but a different %s", did, shown(first))
	case witness.Overwritten:
		return fmt.Sprintf("%s. It should have been refused: %s, and comes in between", did, shown(first))
	case witness.Duplicated:
		return fmt.Sprintf("%s, although %s with the same id within the duplicate window", did, shown(first))
	case witness.Redelivered:
		return fmt.Sprintf("%s. It asked %v after the ack of that message had been confirmed to client %d", did, Gap(f), f.Proof[1].Client)
	case witness.Kept:
		return did + ". The work queue still holds that message at the end"
	case witness.FloorFell:
		return fmt.Sprintf("%s, %v after client %d had been told that of all messages up to %d", did, Gap(f), first.Client, first.At)
	case witness.Early:
		waited := time.Duration(last.Return - first.Call).Round(time.Microsecond)
		return fmt.Sprintf("%s, at most %v after %s. The ack wait is longer than that", did, waited, shown(first))
	case witness.Recounted:
		if first.Attempt > last.Attempt {
			return fmt.Sprintf("%s, although %s with a higher delivery count", did, shown(first))
		}
		return fmt.Sprintf("%s, although %s with the same delivery count", did, shown(first))
	}
	text := fmt.Sprintf("%s, %v after %s", did, Gap(f), shown(f.Proof[len(f.Proof)-2]))
	if len(f.Proof) == 3 {
		text += fmt.Sprintf(". So message %d of %s was stored by then", first.Seq, place(first))
	}
	return text
}

// shown says how an operation showed that its sequence exists.
func shown(op *witness.Op) string {
	how := "read by"
	switch op.Kind {
	case history.Publish:
		how = "acknowledged to"
	case history.Deliver, history.Watch:
		how = "delivered to"
	case history.Info:
		how = "reported to"
	}
	return fmt.Sprintf("message %d had been %s client %d", op.Seq, how, op.Client)
}

// Who names the client of an operation, and its server.
func Who(op *witness.Op) string {
	if op.Server == "" {
		return fmt.Sprint("client ", op.Client)
	}
	return fmt.Sprintf("client %d (through %s)", op.Client, op.Server)
}

// What says what the client asked for and was told. It continues a sentence that Who begins.
func What(op *witness.Op) string {
	result := "nothing"
	if op.Seq != 0 {
		result = fmt.Sprint("message ", op.Seq)
	}
	switch op.Kind {
	case history.GetLast:
		return fmt.Sprintf("read %s and saw %s", place(op), result)
	case history.GetSeq:
		return fmt.Sprintf("read sequence %d of stream %s and saw %s", op.At, op.Stream, result)
	case history.Info:
		return fmt.Sprintf("was told that stream %s ends at sequence %d", op.Stream, op.Seq)
	case history.Deliver:
		return fmt.Sprintf("got %s from consumer %s as delivery %d", result, op.Consumer, op.Attempt)
	case history.Watch:
		return fmt.Sprintf("got %s from consumer %s", result, op.Consumer)
	case history.ConsumerInfo:
		return fmt.Sprintf("was told that consumer %s has acks for all messages up to %d", op.Consumer, op.At)
	case history.Ack:
		return fmt.Sprintf("acknowledged message %d and got a confirmation", op.At)
	}
	request := place(op)
	if op.MsgID != "" {
		request += fmt.Sprintf(" with id %q", op.MsgID)
	}
	if expected := cmp.Or(op.ExpectSubject, op.ExpectLast); expected.Set {
		request += fmt.Sprintf(" expecting sequence %d", expected.Seq)
	}
	if op.Outcome == history.Rejected {
		return fmt.Sprintf("tried to write %s and was told that the last sequence is %d", request, op.Seq)
	}
	return fmt.Sprintf("wrote %s as %s", request, result)
}

// place names the key or subject of an operation.
func place(op *witness.Op) string {
	bucket := strings.TrimPrefix(op.Stream, "KV_")
	if key, ok := strings.CutPrefix(op.Subject, "$KV."+bucket+"."); ok {
		return fmt.Sprintf("key %s of bucket %s", key, bucket)
	}
	return cmp.Or(op.Subject, "to stream "+op.Stream)
}
