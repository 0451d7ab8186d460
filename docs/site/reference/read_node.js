'use strict';
// Prints the entries (see entry.py) of a declaration file as JSON, by TypeScript's own parser.
const fs = require('node:fs');
const ts = require('typescript');

const path = process.argv[2];
const file = ts.createSourceFile(path, fs.readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true);
const entries = [];

const textOf = (node) => ts.getTextOfJSDocComment(node?.comment) ?? '';
const nameOf = (node) => node.name?.getText() ?? 'constructor';
const oneLine = (node) => node.getText().replace(/\s+/g, ' ');

// Of a class or an interface, only what precedes its members.
function signatureOf(node) {
  const end = node.members ? node.members.pos - 1 : node.end;
  return file.text.slice(node.getStart(), end)
    .replace(/^export /, '').replace(/\n +/g, '\n  ').trim();
}

function add(node, parent = '') {
  if (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private) return;
  const own = nameOf(node);
  const name = parent && !own.startsWith('[') ? `${parent}.${own}` : parent + own;
  const comment = ts.getJSDocCommentsAndTags(node).findLast(ts.isJSDoc);
  const tags = (kind) => (comment?.tags ?? []).filter((tag) => tag.tagName.text === kind);
  // The first overload has the comment of all, and the longest has all parameters.
  const overloads = (node.parent.members ?? node.parent.statements)
    .filter((other) => nameOf(other) === own);
  if (node !== overloads[0]) return;
  const [parameters] = overloads.map((one) => one.parameters ?? [])
    .sort((a, b) => b.length - a.length);
  const isField = ts.isPropertySignature(node) || ts.isPropertyDeclaration(node);
  entries.push({
    name,
    parent,
    is_field: isField,
    // D is the options' type parameter, for which every call passes Duration.
    signature: isField ? oneLine(node.type).replace(/^D$/, 'Duration')
      : overloads.map(signatureOf).join('\n'),
    text: textOf(comment),
    default: textOf(tags('defaultValue')[0]),
    bases: node.heritageClauses?.[0].types.map((type) => oneLine(type.expression)),
    parameters: parameters.map((one) => ({
      name: one.name.text,
      signature: oneLine(one.type),
      text: textOf(tags('param').find((tag) => tag.name.text === one.name.text)),
    })),
    returns: textOf(tags('returns')[0]),
    errors: tags('throws').map((tag) => [tag.typeExpression?.type.getText() ?? '', textOf(tag)]),
  });
  node.members?.forEach((member) => add(member, name));
}

file.statements.forEach((statement) => add(statement));
console.log(JSON.stringify(entries));
