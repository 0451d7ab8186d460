'use strict';
// A refusal dooms its transaction, whatever JavaScript does with the error. What involves no
// driver is in ../txn/transaction_test.cc.

const assert = require('node:assert/strict');
const { describe, test } = require('node:test');
const { Database, deposed, errorOf, refusal } = require('./fixture');

const forms = [
  ['SELECT form', (client, epoch, idx, payload) => client.append(epoch, idx, payload)],
  ['INSERT form', (client, epoch, idx, payload) => client.appendRow(epoch, idx, payload)],
];

function refusedAppend(client, append = forms[0][1]) {
  return refusal('ZF001', 'SQLITE_AUTH', () => append(client, 1, 1));
}

// Then the commit fails with ZF009, which tells of the first refusal (given as a
// function where it is met within the commit's own call) ...
function assertDoomed(commit, firstOrLater) {
  const doomed = refusal('ZF009', 'SQLITE_AUTH', commit);
  const first = typeof firstOrLater === 'function' ? firstOrLater() : firstOrLater;
  const name = first.text.slice(0, first.text.indexOf(':'));
  assert.ok(doomed.text.startsWith('ZF009 transaction_refused: '), doomed.text);
  assert.ok(doomed.text.includes(name), `${name} is not named: ${doomed.text}`);
  assert.deepEqual(doomed.detail, first.detail);
}

// ... the transaction is over, nothing of it is kept, and the connection works.
function assertNothingKept({ a, b }) {
  assert.equal(a.db.inTransaction, false);
  assert.deepEqual(b.notes(), []);
  assert.deepEqual(b.indexes(), ['0']);
  assertUsable({ a, b });
}

function assertUsable({ a, b }) {
  const before = b.notes();
  a.db.transaction(() => a.note('afterwards'))();
  assert.deepEqual(b.notes(), [...before, 'afterwards']);
  assert.equal(b.append(2, 1), 1, 'the owner goes on');
  refusedAppend(a);
  assert.equal(a.claim(3), 1, 'and the deposed writer can claim again');
  assert.equal(a.append(3, 2), 2);
}

for (const [form, append] of forms) {
  describe(`a swallowed refusal, ${form}`, () => {
    test('a prepared COMMIT fails and can be used again', (t) => {
      const given = deposed(t);
      const { a, b } = given;
      const begin = a.db.prepare('BEGIN IMMEDIATE');
      const commit = a.db.prepare('COMMIT');
      begin.run();
      assertDoomed(() => commit.run(), refusedAppend(a, append));
      begin.run();
      a.note('second');
      commit.run();
      assert.deepEqual(b.notes(), ['second']);
      assertUsable(given);
    });

    for (const behaviour of ['default', 'deferred', 'immediate', 'exclusive']) {
      test(`db.transaction().${behaviour}() that swallows it throws ZF009`, (t) => {
        const given = deposed(t);
        const { a } = given;
        let first;
        const work = a.db.transaction(() => {
          a.note('before');
          first = refusedAppend(a, append);
          a.note('after');
        });
        assertDoomed(() => work[behaviour](), () => first);
        assertNothingKept(given);
      });
    }

    test('db.transaction() that lets it out throws the refusal itself', (t) => {
      const given = deposed(t);
      const { a } = given;
      const work = a.db.transaction(() => {
        a.note('before');
        append(a, 1, 1);
      });
      refusal('ZF001', 'SQLITE_AUTH', () => work());
      assertNothingKept(given);
    });

    test('a nested db.transaction() does not undo it', (t) => {
      const given = deposed(t);
      const { a } = given;
      let first;
      const inner = a.db.transaction(() => append(a, 1, 1));
      const outer = a.db.transaction(() => {
        a.note('before');
        first = refusal('ZF001', 'SQLITE_AUTH', () => inner());
        a.note('after');
      });
      assertDoomed(() => outer(), () => first);
      assertNothingKept(given);
    });

    test('three levels of db.transaction() do not undo it', (t) => {
      const given = deposed(t);
      const { a } = given;
      let first;
      const third = a.db.transaction(() => append(a, 1, 1));
      const second = a.db.transaction(() => {
        first = refusal('ZF001', 'SQLITE_AUTH', () => third());
        throw new Error('the second level gives up');
      });
      const top = a.db.transaction(() => {
        a.note('before');
        assert.throws(() => second(), /gives up/);
      });
      assertDoomed(() => top(), () => first);
      assertNothingKept(given);
    });
  });
}

test('a busy file stays SQLITE_BUSY for the owner and is ZF001 for a stale writer', (t) => {
  const { a, b } = deposed(t);
  const blocker = new Database(b.db.name, { timeout: 0 });
  t.after(() => blocker.close());
  blocker.exec('BEGIN IMMEDIATE');
  a.db.pragma('busy_timeout = 0');
  b.db.pragma('busy_timeout = 0');
  errorOf('SQLITE_BUSY', () => b.append(2, 1));
  refusedAppend(a);
  blocker.exec('COMMIT');
  assert.equal(b.append(2, 1), 1);
});
