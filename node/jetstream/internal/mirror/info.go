package mirror

import (
	"cmp"
	"time"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// Info returns the progress of a mirror, or nil if the stream is not one.
func (c *Copier) Info(group ident.Group) *jsapi.StreamSourceInfo {
	mirror := c.env.Stream(group)
	if mirror == nil || mirror.Config().Mirror == nil {
		return nil
	}
	return c.describe(c.bySource(group)[""], mirror.Config().Mirror)
}

// Sources returns the progress of each source of a stream, or nil if it has none.
func (c *Copier) Sources(group ident.Group) (list []*jsapi.StreamSourceInfo) {
	if c.env.Stream(group) == nil {
		return nil
	}
	followers := c.bySource(group)
	for _, source := range c.env.Stream(group).Config().Sources {
		list = append(list, c.describe(followers[source.IndexName()], source))
	}
	return list
}

// describe returns the progress of a mirror or source. f is nil if it is not copied here.
func (c *Copier) describe(f *follower, config *jsapi.StreamSource) *jsapi.StreamSourceInfo {
	info := &jsapi.StreamSourceInfo{
		Name: config.Name, FilterSubject: config.FilterSubject, SubjectTransforms: config.SubjectTransforms, External: config.External,
		Active: -1,
	}
	if f == nil {
		return info
	}
	if !f.isMirror() {
		info.Seq = f.role.copied(c.env.Stream(f.group)).Through
	}
	info.Lag, info.Error = f.lag, cmp.Or(f.err, c.stall(f))
	heard := f.heard
	switch {
	case heard == 0:
		return info
	case f.external != nil:
		// Every delivery and heartbeat counts, but not the open request.
	case f.token != 0 && f.to == c.config.Server:
		heard = c.step.Mono
	case f.token != 0:
		heard = max(heard, c.env.Heard(f.to)) // a pending long poll counts as active
	}
	info.Active = time.Duration(max(c.step.Mono-heard, 1)) // 0 would mean never
	return info
}
