// The broker's clock. The browser's can be wrong by minutes, which would falsify every age.

let offsetMs = 0; // the broker's time minus the browser's

// Corrects the offset by as little as a response's Date header requires. The header has whole seconds, and was written
// between the browser's times `sentAt` and `receivedAt`.
export function adjustClock(header: string | null, sentAt: number, receivedAt: number): void {
  const time = Date.parse(header ?? '');
  if (!Number.isNaN(time)) offsetMs = Math.min(Math.max(offsetMs, time - receivedAt), time + 1000 - sentAt);
}

// In Unix milliseconds.
export const brokerTime = (): number => Date.now() + offsetMs;
