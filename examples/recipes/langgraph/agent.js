'use strict';
// agent.js THREAD MESSAGE: adds one turn to a LangGraph conversation, and prints all of it.
const { once } = require('node:events');
const { END, MessagesAnnotation, START, StateGraph } = require('@langchain/langgraph');
const { PostgresSaver } = require('@langchain/langgraph-checkpoint-postgres');
const { Session, followOwner } = require('fencedb');
const { Client, Pool } = require('pg');

const pool = new Pool().on('error', console.error);
if (process.env.FENCE !== 'off') followOwner(pool);
const session = new Session(() => new Client(), { lease: 5000 });

// You play the model, and can take as long as you like.
async function model() {
  console.log('Type the answer:');
  const [line] = await once(process.stdin, 'data');
  process.stdin.destroy();
  return { messages: [{ role: 'assistant', content: String(line).trim() }] };
}

const graph = new StateGraph(MessagesAnnotation)
  .addNode('model', model).addEdge(START, 'model').addEdge('model', END)
  .compile({ checkpointer: new PostgresSaver(pool) });

async function turn(thread, message) {
  if (!message) throw new Error('usage: agent.js THREAD MESSAGE');
  return session.acquire('threads', thread, () =>
    graph.invoke({ messages: [message] }, { configurable: { thread_id: thread } }));
}

turn(process.argv[2], process.argv[3])
  .then(({ messages }) => console.log(messages.map(({ content }) => content).join(' | ')))
  .catch((error) => {
    console.error(`${error.name}: ${error.message}`);
    process.exitCode = 1;
  })
  .finally(() => Promise.all([session.close(), pool.end()]));
