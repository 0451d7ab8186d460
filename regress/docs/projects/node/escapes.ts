// The guides' cases of a lost context, and their cures.
import { EventEmitter } from 'node:events';
import { Session } from 'fencedb';
import pg from 'pg';

const connect = () => new pg.Client();

export async function tryEscapes(insert: (orderId: number) => PromiseLike<unknown>) {
  const keys = new Session(connect), events = new EventEmitter();
  const timer = setInterval(() => events.emit('tick'), 1);
  const inListener = (work: () => PromiseLike<unknown>) => new Promise((resolve, reject) => {
    events.once('tick', () => work().then(resolve, reject));
  });
  await keys.acquire('orders', 1, () => insert(1));
  await keys.acquire('orders', 2, (owner) => inListener(() => owner.use(() => insert(2))));
  await keys.acquire('orders', 3, () => inListener(() => insert(3))).catch(console.log);
  const { saved } = await keys.acquire('orders', 4, () => ({ saved: insert(4) }));
  await saved.then(null, console.log);
  clearInterval(timer);
  await keys.close();
}
