import { app } from './app.js';
import { db } from './database.js';
import { tryEscapes } from './escapes.js';
import { invoice } from './schema.js';

await tryEscapes((orderId) => db.insert(invoice).values({ orderId }));
await app.close();
