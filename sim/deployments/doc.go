// Package deployments is a property that draws whole deployments, runs them with real clients in virtual time, and judges them by what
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
// A # begins a comment.
//
// Every story has the site hub, and each other site is a leaf node that logs in to the hub under its own name. A step takes place at the
// hub as the user admin, unless it has the option "at" or "as". The users alice and bob have the permissions that a step "user" gives them,
// and guest is in a second account. The rules are written for the subjects a.x, a.y, b.x and b.y. Steps begin 40 ms apart, or when the
// request before them has ended. A publish and a fault go on in the background, so the link above stalls after the first of 12 messages.
//
// The verbs of operators are "backup SITE", "restore STREAM", "unpurge STREAM", "rebuild SITE", "relogin SITE", "failover hub" and
// "finalize SITE". A site with the option image=OTHER is installed from a copy of that site's disk. With kill=N, the command that
// undoes a purge is killed after N steps, and run again.
//
// The files, in the order in which a case passes through them:
//
//	options.go, draw*.go    what is drawn, and how often
//	story.go                the text of a case
//	configs.go              the configurations of servers, streams and consumers that a story stands for
//	run.go                  the steps, which streams.go, readers.go, reads.go, messages.go, headers.go, devices.go, mqtt5.go,
//	                        sender.go, buckets.go and runbooks.go carry out
//	ledger.go               what the clients have sent, asked for and received
//	history.go, outages.go  the evidence: what the streams have stored and removed, what the servers have reported, and what has broken
//	rules.go, rules_*.go    what must hold, and the exceptions that the manual makes
//	room.go                 whether a limit was reached at a time
//	paths.go                the ways that a message can take, according to the configuration
//	reasons.go              the reasons for which a server may refuse a request; testdata/refused has stories for the rare ones
//	verdict.go              the findings of the rules
//	known.go                the bugs that are known: the stories in testdata/open fail, and those in testdata/fixed pass
//	shrink.go               making a failing story short
//	erasure_test.go         how many lost messages the rules would notice
//	strength_test.go        that each rule applies, each exception is needed (testdata/excused), and limits, headers and requests are met
//	evidence_test.go        that a rule objects to a story in testdata/excused when the evidence for its excuse is taken away
//	plants_test.go          the planted bugs that the stories in testdata/planted catch, and how many of them new stories catch
//
// In the rules, v.demand(rule, holds, ...) reports a breach unless holds is true. v.except(exception, applies) returns applies, and counts the
// use of the exception. s.ever(options...) reports whether any configuration of a stream has had one of the options. A new rule needs a
// sentence in promises, and a call of demand. A new exception needs a sentence in guarantees.md or limitations.md, a variable that quotes
// that sentence, a call of except with evidence from the run, and a story in testdata/excused.
//
// The first command runs the fixed cases. The second runs 500 new ones, goes on after a failure, and saves the failing stories. The third
// plays one story, and prints the timelines of its servers and the rules that have applied. The fourth shrinks a story that fails.
//
//	go test ./sim/deployments -run TestDeployments -v
//	go test ./sim/deployments -run TestDeployments -v -rapid.seed=7 -rapid.checks=500 -save DIRECTORY
//	go test ./sim/deployments -run TestStory -v -story FILE
//	go test ./sim/deployments -run TestStory -story FILE -shrink
//
// A story in testdata/open also needs the lines "breaks" and "needs", which known.go explains.
//
// If an assertion of a server fails, the first line of the traceback has the story, in a form that TestStory reads too.
package deployments
