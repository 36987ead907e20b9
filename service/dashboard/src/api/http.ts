import { Code, ConnectError } from "@connectrpc/connect";

const CODES: Record<number, Code> = { 401: Code.Unauthenticated, 403: Code.PermissionDenied, 503: Code.Unavailable };

/** Converts a failed response of a gateway endpoint that is not an RPC. */
export function responseError(status: number, body: string): ConnectError {
  let message = `The server answered with HTTP status ${status}.`;
  try {
    message = (JSON.parse(body) as { message?: string }).message ?? message;
  } catch {
    // A proxy in front of Weir may answer with HTML.
  }
  return new ConnectError(message, CODES[status] ?? Code.Unknown);
}

export async function request(path: string, init: RequestInit): Promise<Response> {
  const response = await fetch(path, init);
  if (!response.ok) throw responseError(response.status, await response.text());
  return response;
}
