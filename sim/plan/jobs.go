package plan

import (
	"fmt"
	"strings"

	"weir/sim/internal/keyed"
)

// Jobs is a work queue whose workers share one consumer with dead letters and NAK back-off.
type Jobs struct {
	// Name is the name of the stream, Replicas how many servers hold it.
	Name     string `json:"name"`
	Replicas int    `json:"replicas"`
	// Count messages on Keys subjects are published, EveryMillis apart.
	Count       int   `json:"count"`
	Keys        int   `json:"keys"`
	EveryMillis int64 `json:"every_ms"`
	Workers     int   `json:"workers"`
	// Ordered turns on order per subject. Policy is the priority policy, "" for none.
	Ordered bool   `json:"ordered,omitempty"`
	Policy  string `json:"policy,omitempty"`
}

// Backup is a stream with a half-acknowledged consumer that is backed up and restored under another name.
type Backup struct {
	// Name is the name of the stream, Replicas how many servers hold it and its copy.
	Name     string `json:"name"`
	Replicas int    `json:"replicas"`
	// Count is the number of messages. The backup starts at AtMillis, and the chunks of the restore are EveryMillis apart.
	Count       int   `json:"count"`
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
}

// The bounds of the numbers in Jobs and Backup.
const (
	jobsMax        = 100
	backupCountMin = 6
)

// drawJobs returns the Jobs of a plan, or nil. Planted faults whose names begin with "jobs-" need them.
func (g *generator) drawJobs() *Jobs {
	r, ok := g.drawApp("jobs", 200)
	if !ok {
		return nil
	}
	count := r.Between(5, 30)
	return &Jobs{
		Name: "JOBS", Replicas: min(max(g.Nodes, 1), 3), Count: count, Keys: r.Between(1, 4), Workers: r.Between(2, 3),
		EveryMillis: int64(r.Below(int(g.HealMillis)/count + 1)), Ordered: r.Chance(700),
		Policy: keyed.Pick(r, "", "overflow", "prioritized", "pinned_client"),
	}
}

// drawBackup returns the Backup of a plan, or nil. Planted faults of backups and restores need one.
func (g *generator) drawBackup() *Backup {
	r := g.rand("backup")
	needed := strings.HasPrefix(g.Plant, "backup-") || strings.HasPrefix(g.Plant, "restore-")
	if !needed && (g.Plant != "" || g.Porcupine || !r.Chance(150)) {
		return nil
	}
	return &Backup{
		Name: "BACKUP", Replicas: min(max(g.Nodes, 1), 3), Count: r.Between(backupCountMin, 16),
		AtMillis: int64(r.Below(int(g.HealMillis)*2/3 + 1)), EveryMillis: int64(r.LogBetween(5, 1000)),
	}
}

func (j *Jobs) validate() error {
	if j != nil && (min(j.Count, j.Keys, j.Workers) < 1 || max(j.Count, j.Keys, j.Workers) > jobsMax || !inRun(j.EveryMillis)) {
		return fmt.Errorf("%w: jobs %+v", ErrInvalid, *j)
	}
	return nil
}

func (b *Backup) validate() error {
	if b != nil && (b.Count < backupCountMin || b.Count > jobsMax || !inRun(b.AtMillis) || !inRun(b.EveryMillis)) {
		return fmt.Errorf("%w: backup %+v", ErrInvalid, *b)
	}
	return nil
}

// inRun reports whether a time or a duration fits into a run.
func inRun(millis int64) bool { return millis >= 0 && millis <= HealMillisMax }
