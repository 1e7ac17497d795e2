package bellwether

import (
	"slices"
	"time"
)

const (
	// One or two failures are usual: a deadlock, or a restart of the database.
	fewestFailures = 3
	// Work that has run so long without an error is healthy, and a shard that has waited so long for a turn is not.
	longRound = time.Minute
	// Work that stops when it is told needs less.
	longBlock = 5 * time.Second
)

// review is one look at the work of all shards: which are failing, and what a person must be told.
type review struct {
	now     time.Time
	failing []int
	// The lowest shard of each warning, because one line says enough.
	warnings map[string]int
	// From this time on, another look can find something else.
	until time.Time
}

// said has the warnings about one subject, so that each comes once.
type said []string

func newReview(now time.Time) *review {
	return &review{now: now, warnings: map[string]int{}, until: now.Add(longestWait)}
}

// listed looks at a shard of the last answer, and at the call with its index, if there is one.
func (r *review) listed(s *shard, t *turn) {
	if t != nil && !t.hold.Valid() {
		if s.blockedAt.IsZero() {
			s.blockedAt = r.now
		}
		hasLasted := r.hasPassed(s.blockedAt.Add(longBlock))
		if hasLasted || t.shard != s {
			r.failing = append(r.failing, s.index)
		}
		if hasLasted {
			r.warn(&s.said, s, "cannot start, because its last call has not returned; make it stop")
		}
	} else if t != nil && s.failures > 0 && r.hasPassed(t.hold.began.Add(longRound)) {
		s.failures = 0
	}
	if s.failures >= fewestFailures {
		r.failing = append(r.failing, s.index)
	}
}

// leftOut looks at a call whose term the last answer has left out.
func (r *review) leftOut(t *turn) {
	if r.hasPassed(t.deadline) {
		r.warn(&t.said, t.shard,
			"has not returned in time, and another owner may have started; make it stop sooner, or raise StopWithin")
	}
}

// waiting looks at a shard that is due while all turns are taken.
func (r *review) waiting(s *shard, last *stall) {
	if r.hasPassed(later(s.dueAt, last.since).Add(longRound)) {
		r.failing = append(r.failing, s.index)
		r.warn(&last.said, s, "waits, and no call has returned for a minute; return after each round, or raise MaxConcurrent")
	}
}

// leaving looks at a call for which Shards waits before it returns.
func (r *review) leaving(t *turn, stopBy time.Time) {
	if r.hasPassed(stopBy) {
		r.failing = append(r.failing, t.shard.index)
		r.warn(&t.said, t.shard, "has not returned within StopWithin, so the call cannot end; make it stop sooner")
	}
}

func (r *review) hasPassed(at time.Time) bool {
	if at.After(r.now) && at.Before(r.until) {
		r.until = at
	}
	return !at.After(r.now)
}

func (r *review) warn(before *said, s *shard, text string) {
	if slices.Contains(*before, text) {
		return
	}
	*before = append(*before, text)
	if lowest, isKnown := r.warnings[text]; !isKnown || s.index < lowest {
		r.warnings[text] = s.index
	}
}
