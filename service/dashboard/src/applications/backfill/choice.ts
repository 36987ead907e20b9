import { create } from "@bufbuild/protobuf";
import { BackfillSchema, type Backfill } from "../../gen/weir/v1/application_pb";

export interface BackfillChoice {
  enabled: boolean;
  allowInexact: boolean;
  /** A local time as in a `datetime-local` input, or empty for the oldest record. */
  from: string;
}

export const NO_BACKFILL: BackfillChoice = { enabled: false, allowInexact: false, from: "" };
export const EXACT_BACKFILL: BackfillChoice = { ...NO_BACKFILL, enabled: true };

export function toBackfill({ enabled, allowInexact, from }: BackfillChoice): Backfill | undefined {
  if (!enabled) return undefined;
  if (!allowInexact || !from) return create(BackfillSchema, { allowInexact });
  const fromMs = new Date(from).getTime();
  if (Number.isNaN(fromMs) || fromMs > Date.now()) throw new Error('Choose a time in the past under "Replay from".');
  return create(BackfillSchema, { allowInexact, fromMs: BigInt(Math.max(fromMs, 0)) });
}
