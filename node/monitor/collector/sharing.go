package collector

import (
	"cmp"
	"slices"

	"github.com/nats-io/jwt/v2"

	"weir/node/broker/exports"
	"weir/node/monitor"
)

var (
	exportTypes   = [...]jwt.ExportType{exports.Stream: jwt.Stream, exports.Service: jwt.Service}
	responseTypes = [...]jwt.ResponseType{exports.Single: "Singleton", exports.Streamed: "Streamed", exports.Chunked: "Chunked"}
)

// DescribeSharing returns the exports, imports and mappings of the named account as monitoring shows them.
func DescribeSharing(all []exports.Account, name string) (d monitor.Sharing) {
	a := exports.Find(all, name)
	if a == nil {
		return d
	}
	d.Mappings = map[string][]jwt.WeightedMapping{}
	for _, m := range a.Mappings {
		for _, to := range m.Destinations {
			shown := jwt.WeightedMapping{Subject: jwt.Subject(to.Subject), Weight: uint8(to.Weight), Cluster: to.Cluster}
			d.Mappings[m.Subject] = append(d.Mappings[m.Subject], shown)
		}
	}
	for _, e := range a.Exports {
		shown := jwt.Export{
			Subject: jwt.Subject(e.Subject), Type: exportTypes[e.Kind], TokenReq: e.Accounts != nil && len(e.Accounts) == 0,
			Latency: describeLatency(&e),
		}
		if e.Kind == exports.Service {
			shown.ResponseType = responseTypes[e.Responses]
		}
		d.Exports = append(d.Exports, monitor.Export{Export: shown, Approved: e.Accounts})
	}
	slices.SortStableFunc(d.Exports, func(a, b monitor.Export) int { return cmp.Compare(b.Type, a.Type) }) // services first
	for _, i := range a.Imports {
		shown := monitor.Import{Share: i.Share, Import: jwt.Import{
			Subject: jwt.Subject(i.Subject), Account: i.Account, Type: exportTypes[i.Kind], LocalSubject: jwt.RenamingSubject(i.Local()),
		}}
		if i.Kind == exports.Service {
			shown.To = i.Local()
		}
		if exporter := exports.Find(all, i.Account); exporter != nil {
			shown.Latency = describeLatency(exporter.ExportFor(&i, name))
		}
		d.Imports = append(d.Imports, shown)
	}
	return d
}

func describeLatency(e *exports.Export) *jwt.ServiceLatency {
	if e == nil || e.Latency == nil {
		return nil
	}
	return &jwt.ServiceLatency{Sampling: jwt.SamplingRate(e.Latency.Percent), Results: jwt.Subject(e.Latency.Subject)}
}
