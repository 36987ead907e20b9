import { useEffect, useRef } from "react";

/** Scrolls an element into view whenever `cause` changes, unless it is undefined. */
export function useReveal(cause: string | undefined) {
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (cause !== undefined) element.current?.scrollIntoView({ block: "nearest" });
  }, [cause]);
  return element;
}
