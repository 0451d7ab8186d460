package fencedb // Reading who is a member, and who owns a shard.

import (
	"context"
	"regexp"
	"strconv"
)

// Locate returns the label of the member that owns the key's shard, or "" if none does. It sends
// one query, and the caller need not be a member. The error is ErrSetup if the fleet has another
// number of shards, ErrConnectionLost, or that of ctx.
func (s *Session) Locate(ctx context.Context, namespace string, shards int,
	key string) (string, error) {
	number, err := ShardOf(key, shards)
	if err != nil {
		return "", err
	}
	space := space{s, namespace, shards}
	if err = space.check(ctx); err != nil {
		return "", err
	}
	found, err := space.read(ctx, "(key >= 'member' OR key = $2)", strconv.Itoa(number))
	return found.labels[number], err
}

// space is the namespace of a fleet.
type space struct {
	session   *Session
	namespace string
	shards    int
}

type member struct {
	key   string
	epoch int64
}

// roster is what a query has read of a fleet.
type roster struct {
	members []member       // the oldest first
	labels  map[int]string // of each taken shard's owner
	at      instant        // when the answer came
	server  string         // differs after a restart or a failover
}

// check returns an error for a bad argument, and then for a database that cannot be used.
func (p space) check(ctx context.Context) error {
	s := p.session
	if p.shards < 1 || p.shards > 4096 {
		return failure(nil, "a fleet has 1 to 4,096 shards, not %d", p.shards)
	}
	_, err := s.request(context.Background(), p.namespace, "", nil)
	if err == nil {
		err = s.reach(ctx, nil)
	}
	return err
}

// wrongSize is the one error of a poll that ends a member which has started.
type wrongSize struct{ error }

func (e *wrongSize) Unwrap() error { return e.error }

var memberKey = regexp.MustCompile(`^member/([1-9][0-9]*)/[0-9]+$`)

// read counts the leased keys that meet a condition, whose parameters begin with $2. The error is
// ErrSetup if the oldest member has another number of shards.
func (p space) read(ctx context.Context, condition string, values ...any) (roster, error) {
	s, size := p.session, strconv.Itoa(p.shards)
	server := "extract(epoch FROM pg_catalog.pg_postmaster_start_time())::text"
	if s.sqlite {
		server = "''"
	}
	query := s.onPrimary("SELECT key, epoch, coalesce(label, ''), " + server +
		" FROM fence.fence_candidates WHERE namespace = $1 AND position = 0 AND " + condition +
		" ORDER BY since, key")
	type row struct {
		member
		label, server string
	}
	fields := func(one *row) []any { return []any{&one.key, &one.epoch, &one.label, &one.server} }
	read := func(ctx context.Context, on runner) ([]row, error) {
		return rows(ctx, s, on, fields, query, append([]any{p.namespace}, values...)...)
	}
	all, err := onOneConnection(ctx, s, s.deadline, read)
	found := roster{labels: map[int]string{}, at: now()}
	for _, one := range all {
		found.server = one.server
		number, _ := strconv.Atoi(one.key)
		switch parts := memberKey.FindStringSubmatch(one.key); {
		case strconv.Itoa(number) == one.key && number >= 0 && number < p.shards:
			found.labels[number] = one.label
		case parts != nil && parts[1] == size:
			found.members = append(found.members, one.member)
		case parts != nil && len(found.members) == 0:
			return found, &wrongSize{failure(ErrSetup, "the fleet %s has %s shards, not %s; to change"+
				" the number, stop every member", quoted(p.namespace), parts[1], size)}
		}
	}
	return found, s.withGrantAdvice(err, p.namespace)
}
