/** How often a stage of the build that takes long says that it goes on. */
const beatMs = 15_000

/** Does some work, and says from time to time that it goes on. */
export async function withBeat<T>(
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
