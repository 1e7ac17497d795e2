package bellwether

import "time"

// LockOption is a setting of [Lock].
type LockOption interface{ applyTo(*lock) }

// Option is a setting of [Shards]. [ValidFor] is also one of [Lock], and [StopWithin] is one of [LeadWith]. These two
// refuse the others with [ErrSetting].
type Option interface {
	LockOption
	applyToMember(*member)
}

type lockOption func(*lock)

func (o lockOption) applyTo(l *lock) { o(l) }

type shardsOption struct {
	name  string
	apply func(*member)
}

func (o shardsOption) applyTo(l *lock) { l.wrongOption = o.name }

func (o shardsOption) applyToMember(m *member) { o.apply(m) }

type validFor time.Duration

func (v validFor) applyTo(l *lock) { l.validFor = time.Duration(v) }

func (v validFor) applyToMember(m *member) { m.validFor = time.Duration(v) }

type stopWithin time.Duration

func (stopWithin) applyTo(l *lock) { l.wrongOption = "StopWithin" }

func (s stopWithin) applyToMember(m *member) { m.stopWithin = time.Duration(s) }

func validateStopWithin(what string, limit time.Duration) error {
	if limit < 0 || limit > longestStopWithin {
		return newError(ErrSetting, "%s: StopWithin: %v is out of range; use 0 to 1 h", what, limit)
	}
	return nil
}

// Wait limits how long [Lock] waits while others hold the lock. With 0 it does not wait. The default is no limit.
// If a holder may have died, Lock waits until that is known, which can take one lease longer.
func Wait(limit time.Duration) LockOption { return lockOption(func(l *lock) { l.wait = &limit }) }

// Of lets up to this many hold the lock at a time, each with its own index. Use the same number everywhere.
// It is 1 to 1,024, by default 1.
func Of(holders int) LockOption { return lockOption(func(l *lock) { l.of = holders }) }

// ValidFor says how long a lock or a shard stays taken after this process has died. It is 10 ms to 1 h, for shards at
// least 1 s, and by default 5 s. The sidecar grants no more than its lease.
func ValidFor(validity time.Duration) Option { return validFor(validity) }

// StopWithin says how long a shard that must move, or a leader's sidecar that resigns or shuts down, waits for the
// work to return. It is 0 to 1 h, by default 30 s. For a leader, the sidecar's --drain-timeout also limits the wait.
func StopWithin(limit time.Duration) Option { return stopWithin(limit) }

// MaxConcurrent lets at most this many calls of the work of [Shards] run at a time. The default is no limit.
// The shards take turns, so the work must return after each round.
func MaxConcurrent(calls int) Option {
	return shardsOption{"MaxConcurrent", func(m *member) { m.maxConcurrent = calls }}
}
