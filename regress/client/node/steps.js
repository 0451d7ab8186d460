'use strict';
// steps.js KEY: makes the call that each line of its input names, and prints how it ended.
const { createInterface } = require('node:readline');
const { Client } = require('pg');
const { Owner } = require('fencedb');

let owner;
const steps = {
  acquire: async () => {
    owner = await Owner.acquire(() => new Client(), 'n', process.argv[2], { wait: 0 });
  },
  append: () => owner.append('entry'),
  transaction: () => owner.transaction((db) => db.query('INSERT INTO note DEFAULT VALUES')),
};

createInterface({ input: process.stdin }).on('line', (line) => {
  steps[line]().then(() => 'ok', (error) => error.name).then((end) => console.log(line, end));
});
