package api

import (
	"bytes"
	"slices"

	"weir/model/cost"
	"weir/model/jsapi"
	"weir/spec/assert"
)

// listBytesMax is the size after which a page of a list ends early. Configurations can be as large as a message, so a full
// page could take hundreds of megabytes.
const listBytesMax = 4 << 20

// listing encodes a page of STREAM.LIST or CONSUMER.LIST one item at a time, in as many turns of the account as it takes.
type listing struct {
	call *call
	// response has an empty list under the JSON name field; page points into it.
	response any
	field    string
	page     *jsapi.Page
	// item returns item i of count, or nil to leave it out.
	item  func(i int) any
	count int

	next  int
	items []byte // encoded so far, separated by commas
}

// start begins to encode when it is the account's turn.
func (l *listing) start() {
	if l.call.backend.Turn(l.call.account) {
		l.encode()
	} else {
		l.postpone()
	}
}

func (l *listing) postpone() {
	c := l.call
	if !c.backend.Later(c.account, c.bytes+len(l.items), func() {
		if c.wanted() {
			l.encode()
		} else {
			c.endList()
		}
	}) {
		c.overloaded()
	}
}

// encode adds items for one turn, and answers once the page is complete.
func (l *listing) encode() {
	c, before := l.call, len(l.items)
	if !c.api.guarded(c.subject, func() {
		for ; l.next < l.count && len(l.items)-before < turnBytes; l.next++ {
			if item := l.item(l.next); item != nil {
				l.items = append(jsapi.AppendJSON(l.items, item), ',')
			}
		}
	}) {
		c.refuse(defect())
		return
	}
	c.backend.Charge(c.account, cost.Response+cost.Of(len(l.items)-before, cost.EncodeByte))
	if l.next < l.count {
		if len(l.items) < listBytesMax {
			l.postpone()
			return
		}
		l.page.Limit = l.next // some clients advance by the limit, others by the length of the list
	}
	c.respondWith(l.response, `"`+l.field+`":[`, bytes.TrimSuffix(l.items, []byte(",")))
}

// turnBytes is how much JSON one turn encodes, plus at most one item.
const turnBytes = 32 << 10

// respondWith answers with the JSON of response, in which encoded is inserted after the first occurrence of mark. A mark that
// consists of a quoted name, a colon and a bracket or number cannot occur inside a JSON string.
func (c *call) respondWith(response any, mark string, encoded []byte) {
	head, tail, found := bytes.Cut(jsapi.AppendJSON(nil, response), []byte(mark))
	assert.True(found, "a response has the field that is filled in")
	c.api.stats(c.account).Total++
	c.sendBody(slices.Concat(head, []byte(mark), encoded, tail), c.audited)
}
