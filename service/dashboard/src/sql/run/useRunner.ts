import { useEffect, useState } from "react";
import { Runner } from "./Runner";

/** A runner whose queries end when the user leaves the editor or closes the page. */
export function useRunner(): Runner {
  const [runner] = useState(() => new Runner());
  useEffect(() => {
    window.addEventListener("pagehide", runner.close);
    return () => {
      window.removeEventListener("pagehide", runner.close);
      runner.close();
    };
  }, [runner]);
  return runner;
}
