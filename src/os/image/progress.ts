/** Interval between progress lines of a long build stage. */
const beatMs = 15_000

/** Runs `work`, and logs periodically that it is still running. */
export async function withHeartbeat<T>(
  name: string,
  say: (line: string) => void,
  work: () => Promise<T>,
  everyMs: number = beatMs,
): Promise<T> {
  const begin = performance.now()
  const tell = (): void =>
    say(`  ${name} still running, ${((performance.now() - begin) / 1_000).toFixed(0)} s`)
  const beat = setInterval(tell, everyMs)
  try {
    return await work()
  } finally {
    clearInterval(beat)
  }
}
