import { app } from './app.js';

console.log(`running on ${await app.listen({ host: '127.0.0.1', port: 0 })} now`);
