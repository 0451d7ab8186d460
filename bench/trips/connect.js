'use strict';
// Makes a client for the URL that is the program's first argument.
const { URL } = require('node:url');
const { Client } = require('pg');

// Older versions of pg ignore the host and port of a query string.
const { pathname, searchParams } = new URL(process.argv[2]);
const address = { database: pathname.slice(1), ...Object.fromEntries(searchParams) };

module.exports = { address, connect: () => new Client(address) };
