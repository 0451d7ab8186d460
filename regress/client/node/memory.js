'use strict';
// A hooked pool keeps nothing for a request, also under OpenTelemetry, which must load before pg.
const { PgInstrumentation } = require('@opentelemetry/instrumentation-pg');
const { NodeTracerProvider } = require('@opentelemetry/sdk-trace-node');

let spans = 0;
const provider = new NodeTracerProvider(
  { spanProcessors: [{ onStart() {}, onEnd() { spans += 1; } }] });
provider.register();
new PgInstrumentation();

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { setImmediate: nextTurn } = require('node:timers/promises');
const { Pool } = require('pg');
const { followOwner } = require('fencedb');
const { newKey, session } = require('./place');

const AT_ONCE = 10;
const MOST_BYTES = 128;  // for each request; the warm-up of V8 alone accounts for about 50
const tracer = provider.getTracer('application');

/** Node forgets a promise's context only in the turn after its collection. */
async function heap() {
  for (let round = 0; round < 3; round += 1) await nextTurn(globalThis.gc());
  return process.memoryUsage().heapUsed;
}

async function assertFlat(t, request) {
  const serve = async (count) => {
    for (let done = 0; done < count; done += AT_ONCE) {
      await Promise.all(Array.from({ length: AT_ONCE },
        () => tracer.startActiveSpan('request', (span) => request().finally(() => span.end()))));
    }
    return heap();
  };
  const before = await serve(1000), spansBefore = spans, after = await serve(9000);
  t.diagnostic(`the heap went from ${before} to ${after} bytes`);
  assert.ok(spans - spansBefore >= 2 * 9000, 'the tracer has not wrapped pg');
  assert.ok(after - before < 9000 * MOST_BYTES, `${(after - before) / 9000} bytes for a request`);
}

const WAYS = {
  'without an owner': (t, keys, query) => assertFlat(t, query),
  'with a key for each request': (t, keys, query) =>
    assertFlat(t, () => keys.acquire('app', newKey(), query)),
  'in one block': (t, keys, query) => keys.acquire('app', newKey(), () => assertFlat(t, query)),
};

test(`memory stays flat ${process.env.WAY}`, (t) => {
  const pool = followOwner(new Pool()), keys = session(t, { lease: '10m' });
  t.after(() => pool.end());
  return WAYS[process.env.WAY](t, keys, () => pool.query('SELECT $1::text', [newKey()]));
});
