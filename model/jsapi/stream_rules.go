package jsapi

import (
	"reflect"
	"slices"
	"strings"

	"weir/model/subject"
)

// checkMirror validates a mirror, and rejects the options that it cannot be combined with.
func (c *StreamConfig) checkMirror(*Limits, bool) *Error {
	if c.Mirror == nil {
		return nil
	}
	for _, rule := range []struct {
		broken bool
		code   Code
	}{
		{c.FirstSeq > 0, CodeMirrorWithFirstSeq},
		{len(c.Subjects) > 0, CodeMirrorWithSubjects},
		{len(c.Sources) > 0, CodeMirrorWithSources},
		{c.AllowMsgCounter, CodeMirrorWithCounters},
		{c.AllowAtomic, CodeMirrorWithAtomicPublish},
		{c.AllowBatched, CodeMirrorWithBatchPublish},
		{c.AllowMsgSchedules, CodeMirrorWithMsgSchedules},
		{!c.Mirror.validConsumer(), CodeMirrorDurableConsumerCfgInvalid},
		{c.Mirror.FilterSubject != "" && len(c.Mirror.SubjectTransforms) > 0, CodeMirrorMultipleFiltersNotAllowed},
	} {
		if rule.broken {
			return rule.code.Err()
		}
	}
	if c.SubjectDeleteMarkerTTL > 0 {
		return invalidStream("subject delete markers forbidden on mirrors")
	}
	codes := transformCodes{CodeMirrorInvalidSubjectFilter, CodeMirrorInvalidTransformDestination, CodeMirrorOverlappingSubjectFilters}
	if err := c.Mirror.checkTransforms(codes, overlapsAny); err != nil {
		return err
	}
	if !ValidName(c.Mirror.Name) {
		return CodeMirrorInvalidStreamName.Err()
	}
	return c.Mirror.checkExternal(nil)
}

// CheckFilter rejects an invalid filter of a mirror or source with the given code. nats-server checks this last.
func (c *StreamConfig) CheckFilter(code Code) *Error {
	role := "source:"
	if c.Mirror != nil {
		role = "mirror"
	}
	for _, s := range c.Copied() {
		if s.FilterSubject != "" && !ValidPattern(s.FilterSubject) {
			return code.With("subject filter '" + s.FilterSubject + "' for the " + role + " invalid subject")
		}
	}
	return nil
}

// Copied returns the stream's mirror origin or its sources.
func (c *StreamConfig) Copied() []*StreamSource {
	if c.Mirror != nil {
		return []*StreamSource{c.Mirror}
	}
	return c.Sources
}

// Origins returns the elements of Copied that are in the same account and domain.
func (c *StreamConfig) Origins() []*StreamSource {
	abroad := func(s *StreamSource) bool { return s.External != nil }
	all := c.Copied()
	if !slices.ContainsFunc(all, abroad) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), abroad)
}

// checkExternal validates the prefixes of a stream in another account or domain.
func (s *StreamSource) checkExternal(subjects []string) *Error {
	e := s.External
	switch {
	case e == nil:
		return nil
	case e.DeliverPrefix != "" && !subject.ValidLiteral(strings.TrimSuffix(e.DeliverPrefix, ".")):
		return CodeStreamInvalidExternalDeliverySubj.With(e.DeliverPrefix)
	case !subject.ValidLiteral(strings.TrimSuffix(e.APIPrefix, ".")):
		return invalidStream("stream external api prefix %q must be a valid subject without wildcards", e.APIPrefix)
	case subject.Overlaps(e.APIPrefix, "$JS.API"):
		return CodeStreamExternalApiOverlap.With(e.APIPrefix, "$JS.API")
	}
	for _, own := range subjects {
		if e.DeliverPrefix != "" && subject.Overlaps(own, e.DeliverPrefix+"."+own) {
			return CodeStreamExternalDelPrefixOverlaps.With(e.DeliverPrefix, own)
		}
	}
	return nil
}

// CheckOrigin validates a stream against one that it copies; origin is nil if that does not exist. A mirror inherits mirror_direct from the
// origin's allow_direct; if pedantic is set, a difference is an error instead. It is deterministic.
func (c *StreamConfig) CheckOrigin(origin *StreamConfig, pedantic bool) *Error {
	switch {
	case origin == nil:
		return nil
	case c.Mirror == nil && c.MaxMsgSize > 0 && origin.MaxMsgSize > 0 && c.MaxMsgSize < origin.MaxMsgSize:
		return CodeSourceMaxMessageSizeTooBig.Err()
	case c.Mirror == nil:
		return nil
	case c.MaxMsgSize > 0 && origin.MaxMsgSize > 0 && c.MaxMsgSize < origin.MaxMsgSize:
		return CodeMirrorMaxMessageSizeTooBig.Err()
	case pedantic && c.MirrorDirect != origin.AllowDirect:
		return pedanticError("origin stream has direct get set, mirror has it disabled")
	}
	c.MirrorDirect = origin.AllowDirect
	return nil
}

// checkSources validates the sources, and rejects the options that they cannot be combined with.
func (c *StreamConfig) checkSources(*Limits, bool) *Error {
	if len(c.Sources) > 0 && c.AllowMsgSchedules {
		return CodeSourceWithMsgSchedules.Err()
	}
	names, consumers := make(map[string]bool, len(c.Sources)), make(map[[2]string]bool)
	for _, source := range c.Sources {
		if source == nil || !ValidName(source.Name) {
			return CodeSourceInvalidStreamName.Err()
		}
		name := source.IndexName()
		if len(name) > SourceNameBytesMax {
			return invalidStream("the subject transforms of a source can have at most %d bytes", SourceNameBytesMax)
		}
		if names[name] {
			return CodeSourceDuplicateDetected.Err()
		}
		names[name] = true
		if source.FilterSubject != "" && len(source.SubjectTransforms) != 0 {
			return CodeSourceMultipleFiltersNotAllowed.Err()
		}
		if source.FilterSubject != "" && !subject.Valid(source.FilterSubject) {
			return CodeSourceInvalidSubjectFilter.With("invalid subject " + source.FilterSubject)
		}
		codes := transformCodes{CodeSourceInvalidSubjectFilter, CodeSourceInvalidTransformDestination, CodeSourceOverlappingSubjectFilters}
		if err := source.checkTransforms(codes, coversAny); err != nil {
			return err
		}
		if !source.validConsumer() {
			return CodeSourceDurableConsumerCfgInvalid.Err()
		}
		if source.Consumer != nil {
			consumer := [2]string{source.Name, source.Consumer.Name}
			if consumers[consumer] {
				return CodeSourceDurableConsumerDuplicateDetected.Err()
			}
			consumers[consumer] = true
		}
		if refused := source.checkExternal(c.Subjects); refused != nil {
			return refused
		}
	}
	return nil
}

// defaultSubjects defaults the subjects to the name, unless the stream is a mirror or has sources.
func (c *StreamConfig) defaultSubjects(*Limits, bool) *Error {
	if len(c.Subjects) == 0 && c.Mirror == nil && len(c.Sources) == 0 {
		c.Subjects = []string{c.Name}
	}
	return nil
}

// SubjectCheck returns the check of each subject and of all pairs. It has no work if there are too many, since Normalize refuses that first.
func (c *StreamConfig) SubjectCheck() *ListCheck {
	if !c.SubjectsFit() {
		return newListCheck(nil, nil)
	}
	return newListCheck(c.Subjects, c.checkSubject)
}

func (c *StreamConfig) checkSubject(l *ListCheck, name string, later []string) *Error {
	if !ValidPattern(name) {
		return invalidStream("invalid subject")
	}
	if err := c.checkReserved(name); err != nil {
		return err
	}
	overlaps := l.all.Overlaps(name, true)
	if l.tooCostly() {
		return invalidStream("too many subjects with wildcards")
	}
	for i := 0; overlaps && i < len(later); i++ { // only to name the other subject; runs at most once
		if subject.Overlaps(later[i], name) {
			return invalidStream("subject %q overlaps with %q", name, later[i])
		}
	}
	return nil
}

// checkReserved prevents a stream from acknowledging requests that the server itself answers.
func (c *StreamConfig) checkReserved(name string) *Error {
	if name == ">" {
		if !c.NoAck {
			return invalidStream("capturing all subjects requires no-ack to be true")
		}
		if c.Replicas > 1 {
			return invalidStream("capturing all subjects requires replicas of 1")
		}
	}
	if c.NoAck {
		return nil
	}
	for _, space := range []string{"$JS.>", "$JSC.>", "$NRG.>"} {
		if subject.Overlaps(name, space) && !subject.Subset(name, "$JS.EVENT.>") {
			return invalidStream("subjects that overlap with jetstream api require no-ack to be true")
		}
	}
	if subject.Overlaps(name, "$SYS.>") && !subject.Subset(name, "$SYS.ACCOUNT.>") {
		return invalidStream("subjects that overlap with system api require no-ack to be true")
	}
	return nil
}

func (c *StreamConfig) checkAccountBytes(limits *Limits, _ bool) *Error {
	limit := limits.Account.StoreMaxStreamBytes
	if c.Storage == MemoryStorage {
		limit = limits.Account.MemoryMaxStreamBytes
	}
	if limits.Account.MaxBytesRequired && c.MaxBytes <= 0 {
		return CodeStreamMaxBytesRequired.Err()
	}
	if limit > 0 && c.MaxBytes > limit {
		return CodeStreamMaxStreamBytesExceeded.Err()
	}
	return nil
}

func (c *StreamConfig) checkPlacement(*Limits, bool) *Error {
	if p := c.Placement; p != nil {
		if p.Preferred != "" {
			return invalidStream("preferred server not permitted in placement")
		}
		// As in nats-server, a placement that has a list of tags is returned, even if the list is empty.
		if p.Cluster == "" && p.Tags == nil {
			c.Placement = nil
		}
	}
	return nil
}

func (c *StreamConfig) checkReplicasPlaceable(limits *Limits, _ bool) *Error {
	if c.Replicas > 1 && !limits.Clustered {
		return CodeStreamReplicasNotSupported.Err()
	}
	return nil
}

// CheckCreate makes the checks that apply to creation but not to updates. nats-server makes them right after checking the name.
func (c *StreamConfig) CheckCreate() *Error {
	if c.Sealed {
		return invalidStream("stream configuration for create can not be sealed")
	}
	if c.MirrorDirect && c.Mirror == nil {
		return invalidStream("stream has no mirror but does have mirror direct")
	}
	return nil
}

// CheckUpdate validates an update from old to c, both normalized, and applies the settings that sealing implies. It is deterministic.
func (c *StreamConfig) CheckUpdate(old *StreamConfig) *Error {
	for _, rule := range []struct {
		broken bool
		text   string
	}{
		{c.Name != old.Name, "stream configuration name must match original"},
		{c.Storage != old.Storage, "stream configuration update can not change storage type"},
		{c.Retention != old.Retention && (c.Retention == WorkQueueRetention || old.Retention == WorkQueueRetention),
			"stream configuration update can not change retention policy to/from workqueue"},
		{!c.Sealed && old.Sealed, "stream configuration update can not unseal a sealed stream"},
		{!c.DenyDelete && old.DenyDelete, "stream configuration update can not cancel deny message deletes"},
		{!c.DenyPurge && old.DenyPurge, "stream configuration update can not cancel deny purge"},
		{old.AllowMsgTTL && !c.AllowMsgTTL, "message TTL status can not be disabled"},
		{old.AllowMsgCounter != c.AllowMsgCounter, "stream configuration update can not change message counter setting"},
		{old.AllowMsgSchedules && !c.AllowMsgSchedules, "message schedules can not be disabled"},
		{old.PersistMode != c.PersistMode, "stream configuration update can not change persist mode"},
	} {
		if rule.broken {
			return invalidStream("%s", rule.text)
		}
	}
	if c.Mirror != nil && !reflect.DeepEqual(c.Mirror.withoutSpelling(), old.Mirror.withoutSpelling()) {
		return CodeStreamMirrorNotUpdatable.Err()
	}
	if c.Sealed {
		c.MaxAge = 0
		c.Discard = DiscardNew
		c.DenyDelete, c.DenyPurge = true, true
		c.AllowRollup = false
	}
	return nil
}
