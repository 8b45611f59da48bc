// Package deployments is a property that draws whole deployments, runs them with nats.go and Paho in virtual time, and judges them by what
// their users expect. Read rules.go first.
//
// A case is a story: a text with one step on each line. This one has a hub and a leaf node, and a work queue that a stream at the leaf node
// copies:
//
//	site hub servers=3
//	site shop
//	stream S0 subjects=[a.>] retention=workqueue
//	stream S1 at=shop from=[S0]
//	publish a.x count=12 every=300ms
//	fault stall-link at=shop for=7s
//
// A step is a verb, a name and options. An option without a value is true, and whatever is left out has its default, so every part of a
// story can be removed. Most options have the names that the manual gives them. options.go lists all that are drawn, and run.go has the verbs.
//
// The files, in the order in which a case passes through them:
//
//	options.go, draw.go     what is drawn, and how often
//	story.go                the text of a case
//	configs.go              the configurations of servers, streams and consumers that a story stands for
//	run.go                  the steps, which streams.go, readers.go, messages.go, headers.go, devices.go and buckets.go carry out
//	ledger.go               what the clients have sent, asked for and received
//	rules.go                what must hold, and the exceptions that the manual makes
//	reasons.go              the reasons for which a server may refuse a request
//	verdict.go              the findings of the rules
//	paths.go                the ways that a message can take, according to the configuration
//	known.go                the bugs that are known: the stories in testdata/open fail, and those in testdata/fixed pass
//	plants_test.go          the planted bugs that the stories in testdata/planted catch
//	shrink.go               making a failing story short
//
// These commands run 500 new cases, and one story with the timelines of its servers:
//
//	go test ./sim/deployments -run TestDeployments -rapid.seed=7 -rapid.checks=500
//	go test ./sim/deployments -run TestStory -v -story FILE
//
// If an assertion of a server fails, the first line of the traceback has the story, in a form that TestStory reads too.
package deployments
