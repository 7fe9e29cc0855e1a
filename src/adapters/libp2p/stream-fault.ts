/** Errors that libp2p 3 throws from its own timers if a stream ends at a bad moment. No other code uses these names. */
const streamFaults: ReadonlySet<string> = new Set([
  'StreamStateError',
  'StreamResetError',
  'StreamClosedError',
  'StreamAbortedError',
  'ConnectionClosedError',
  'MuxerClosedError',
])

/**
 * True for an uncaught error that concerns only one stream of libp2p (js-libp2p #3415: a write from a microtask after
 * the stream was closed). A process may log it and go on, but should end on any other uncaught error. All awaited calls
 * of this adapter catch their own errors. Only the name counts: in the bundle of an image, no stack says which package
 * an error comes from.
 */
export function isStreamFault(error: unknown): boolean {
  return error instanceof Error && streamFaults.has(error.name)
}

/** A listener for `uncaughtException`. */
export function ignoreStreamFaults(error: Error): void {
  if (!isStreamFault(error)) throw error
}
