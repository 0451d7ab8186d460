'use strict';
const { configs } = require('@eslint/js');

const GLOBALS = ['AbortController', 'AbortSignal', 'Buffer', '__dirname', 'clearInterval',
  'clearTimeout',  'console', 'performance', 'process', 'setImmediate', 'setInterval', 'setTimeout',
  'URLSearchParams'];

module.exports = [
  configs.recommended,
  {
    languageOptions: { globals: Object.fromEntries(GLOBALS.map((name) => [name, 'readonly'])) },
    rules: { eqeqeq: 'error', 'no-var': 'error', 'prefer-const': 'error' },
  },
  // The programs in these folders were written before there was a limit.
  { ignores: ['regress/sqlite/**', 'regress/drivers/**'], rules: { 'max-len': ['error', 100] } },
  { files: ['**/*.js'], languageOptions: { sourceType: 'commonjs' } },
];
