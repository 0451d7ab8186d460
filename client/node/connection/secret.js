'use strict';
// A parameter that node-postgres sends to the server, and that no tracer or query log can read.

const HIDDEN = '(writer)';

class Secret {
  #text;

  /** @param {unknown} text */
  constructor(text) { this.#text = text; }

  /**
   * pg passes the function that prepares its parameters. OpenTelemetry passes none. Knex, which
   * calls this for the message of an error, passes one that writes SQL, and so gives 'NULL'.
   * @param {(value: unknown) => unknown} [prepare]
   */
  toPostgres(prepare) { return prepare?.(null) === null ? this.#text : HIDDEN; }
  toJSON() { return HIDDEN; }
  toString() { return HIDDEN; }
}

/**
 * The values for node-postgres. No other driver understands them.
 * @type {(values: unknown[], at: number | undefined) => unknown[]}
 */
const withSecret = (values, at) =>
  values.map((value, index) => index === at ? new Secret(value) : value);

module.exports = { withSecret };
