import { Code } from "@connectrpc/connect";
import { hasCode, isTransient } from "../../api/errors";

const ATTEMPTS = 5;
const DELAY_MS = 1000;

/** Rejects when the signal is aborted. */
export async function sleep(ms: number, signal: AbortSignal) {
  await new Promise((resolve) => setTimeout(resolve, ms));
  signal.throwIfAborted();
}

/** Repeats an idempotent call through a short outage. A limit that was reached is reported at once. */
export async function retry<T>(signal: AbortSignal, call: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    signal.throwIfAborted();
    try {
      return await call();
    } catch (error) {
      if (attempt === ATTEMPTS || !isTransient(error) || hasCode(error, Code.ResourceExhausted)) throw error;
    }
    await sleep(DELAY_MS, signal);
  }
}
