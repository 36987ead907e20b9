import { useState } from "react";
import { useSearchParams } from "react-router";

/** A string that is kept in the URL's query, so that a link restores it. */
export function useUrlState(key: string, fallback = ""): [string, (value: string) => void] {
  const [params, setParams] = useSearchParams();
  const inUrl = params.get(key) ?? fallback;
  // The router updates asynchronously, which would move the caret of a text input.
  const [value, setValue] = useState(inUrl);
  const [seen, setSeen] = useState(inUrl);
  if (seen !== inUrl) {
    setSeen(inUrl);
    setValue(new URLSearchParams(window.location.search).get(key) ?? fallback);
  }
  const update = (next: string) => {
    setValue(next);
    const updated = new URLSearchParams(window.location.search);
    if (next === fallback) updated.delete(key);
    else updated.set(key, next);
    setParams(updated, { replace: true, preventScrollReset: true });
  };
  return [value, update];
}
