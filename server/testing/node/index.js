// Runs `quipu dev --ephemeral`, and calls its interface for faults. index.d.ts describes the functions.
"use strict";

const { execFile, spawn } = require("node:child_process");
const { once } = require("node:events");
const http = require("node:http");
const path = require("node:path");
const readline = require("node:readline");
const { json } = require("node:stream/consumers");

/** @typedef {import("./index").Cluster} Cluster */
/** @typedef {import("./index").ClusterOptions} ClusterOptions */
/** @typedef {{bootstrap: string, schema_registry?: string | null, faults_url: string, faults_token: string}} Ready */

const FAULT_TIMEOUT_MS = 120_000;
const KEPT_LOG_CHARACTERS = 20_000;

/** @returns {string} */
function binary() {
  return process.env.QUIPU_BINARY || path.join(__dirname, "bin", "quipu");
}

/**
 * @param {ClusterOptions} options
 * @returns {Promise<Cluster>}
 */
async function startCluster({ brokers = 3, topics = {}, configs = {}, ...unknown } = {}) {
  if (Object.keys(unknown).length > 0) {
    throw new Error(`unknown options: ${Object.keys(unknown)}; there are brokers, topics and configs`);
  }

  const child = spawn(binary(), [
    ...["dev", "--ephemeral", "--listen=127.0.0.1:0", "--format=json", `--nodes=${brokers}`],
    ...Object.entries(topics).map(([name, partitions]) => `--topic=${name}:${partitions}`),
    ...Object.entries(configs).map(([name, value]) => `--set=${name}=${value}`),
  ]);

  let log = "";
  child.stderr.setEncoding("utf8").on("data", (text) => (log = (log + text).slice(-KEPT_LOG_CHARACTERS)));

  const closed = once(child, "close");
  const [line] = await Promise.race([once(readline.createInterface(child.stdout), "line"), closed]);
  if (typeof line !== "string") {
    throw new Error(`the cluster does not start:\n${log}`);
  }

  // A cluster that is never stopped does not keep this process alive. It ends with it.
  const handles = /** @type {{ref(): void, unref(): void}[]} */ ([child, ...child.stdio]);
  handles.forEach((handle) => handle.unref());

  /** @type {Ready} */
  const ready = JSON.parse(line);
  return {
    bootstrap: ready.bootstrap,
    schemaRegistry: ready.schema_registry ?? null,
    brokers: ready.bootstrap.split(","),
    fault: async (fault) => (await call(ready, "POST", JSON.stringify(fault))).done,
    history: async () => (await call(ready, "GET")).history,
    waiting: async () => (await call(ready, "GET")).waiting,
    report: () => call(ready, "GET").then((answer) => answer.report, (error) => `${error.message}\n${log}`),
    audit: (topic, options = {}) => audit(ready, topic, options),
    async stop() {
      handles.forEach((handle) => handle.ref());
      const missed = await call(ready, "GET").then((answer) => answer.never_struck ?? [], () => []);
      missed.forEach((fault) => process.emitWarning(`a fault has never struck: ${fault}`, "QuipuWarning"));

      child.kill();
      await closed;
    },
  };
}

/**
 * @template T
 * @param {ClusterOptions} options
 * @param {(cluster: Cluster) => T | Promise<T>} test
 * @returns {Promise<T>}
 */
async function withCluster(options, test) {
  const cluster = await startCluster(options);
  try {
    return await test(cluster);
  } catch (error) {
    console.error(await cluster.report());
    throw error;
  } finally {
    await cluster.stop();
  }
}

/**
 * @param {Ready} ready
 * @param {string} method
 * @param {string} [body]
 * @returns {Promise<{done: string, history: string[], waiting: string[], never_struck?: string[], report: string}>}
 */
async function call(ready, method, body) {
  const headers = { authorization: `Bearer ${ready.faults_token}` };
  const request = http.request(`${ready.faults_url}/faults`, { method, headers, agent: false, timeout: FAULT_TIMEOUT_MS });
  request.on("timeout", () => request.destroy(new Error("the cluster does not answer")));

  const [response] = await once(request.end(body), "response");
  const answer = /** @type {any} */ (await json(response));
  if (answer.error) {
    throw new Error(answer.error);
  }
  return answer;
}

/**
 * @param {Ready} ready
 * @param {string} topic
 * @param {import("./index").AuditOptions} options
 * @returns {Promise<void>}
 */
function audit(ready, topic, { header, field, against, allow = [] }) {
  const flags = Object.entries({ "id-header": header, "id-field": field, against, allow: allow.join(",") });
  const words = [
    ...["audit", `--topic=${topic}`, `--bootstrap=${ready.bootstrap}`],
    ...flags.filter(([, value]) => value).map(([flag, value]) => `--${flag}=${value}`),
    ...(header || field ? [] : ["--id-key"]),
  ];

  return new Promise((resolve, reject) => {
    execFile(binary(), words, (error, found, notes) => {
      if (error) {
        return reject(new Error(found + notes || error.message));
      }
      if (notes) {
        process.emitWarning(found + notes, "QuipuWarning");
      }
      resolve();
    });
  });
}

module.exports = { startCluster, withCluster };
