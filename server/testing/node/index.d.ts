/** One end of a link. */
export type End = number | "brokers" | "clients" | `client:${string}`;

/** The requests that a fault waits for. */
export interface Requests {
  /** "produce", "commit", or Kafka's name of any API. */
  api?: string;
  topic?: string;
  /** A client id. */
  client?: string;
  /** The default is 1. */
  count?: number;
}

export type Fault =
  | { fault: "kill" | "stop" | "pause" | "resume" | "restart"; broker: number }
  | { fault: "move-leader"; topic: string; partition?: number; to?: number }
  | { fault: "move-coordinator"; group: string; to?: number }
  | { fault: "move-coordinator"; transactional_id: string; to?: number }
  | ({ fault: "lose-answer" } & Requests)
  | ({ fault: "error"; code: string } & Requests)
  | { fault: "cut"; from: End; to: End }
  | { fault: "delay"; from: End; to: End; ms: number }
  | { fault: "rebalance"; group: string }
  | { fault: "expire-member"; group: string; client?: string }
  | { fault: "expire-transaction"; transactional_id?: string }
  | { fault: "fill-disk"; broker?: number }
  | { fault: "mix"; seed?: number; seconds?: number }
  | { fault: "heal" };

export interface ClusterOptions {
  /** The default is 3. */
  brokers?: number;
  /** The number of partitions of each topic. */
  topics?: Record<string, number>;
  /** The configs of the brokers. */
  configs?: Record<string, string | number | boolean>;
}

/** Without a header or a JSON field, the ids are the keys. */
export interface AuditOptions {
  header?: string;
  field?: string;
  against?: string;
  allow?: ("duplicates" | "gaps" | "lost" | "unexpected" | "reordered" | "without-id" | "unread" | "unjudged")[];
}

/** Running brokers. They end with `stop`, or with this process. */
export interface Cluster {
  /** The value for `bootstrap.servers`. */
  readonly bootstrap: string;
  /** The URL of the schema registry, unless it is turned off. */
  readonly schemaRegistry: string | null;
  /** The same addresses as a list, by the brokers' ids from 1. */
  readonly brokers: string[];
  /** Causes a fault. Resolves to what was done, once it is in effect. */
  fault(fault: Fault): Promise<string>;
  /** The faults so far, and the requests that they have struck. */
  history(): Promise<string[]>;
  /** The errors and lost answers that still wait for a request. */
  waiting(): Promise<string[]>;
  /** The end of the brokers' log, and the faults. */
  report(): Promise<string>;
  /** Rejects if `quipu audit` finds something. The notes of one that passes are a warning. */
  audit(topic: string, options?: AuditOptions): Promise<void>;
  /** Ends the brokers, and removes their data. Warns of each fault that has never struck. */
  stop(): Promise<void>;
}

export function startCluster(options?: ClusterOptions): Promise<Cluster>;

/** Runs a test with a cluster of its own. If it throws, the cluster's report goes to standard error. */
export function withCluster<T>(options: ClusterOptions, test: (cluster: Cluster) => T | Promise<T>): Promise<T>;
