import { ABSENT, formatAge, formatTime } from "../format";

/** "3 min ago", with the exact time on hover. `now` is the server's clock, because the browser's may be wrong. */
export function Age({ ms, now }: { ms: number | bigint; now: number | bigint }) {
  if (!ms) return ABSENT;
  return (
    <span className="nowrap" title={formatTime(ms)}>
      {formatAge(Number(now) - Number(ms))}
    </span>
  );
}
