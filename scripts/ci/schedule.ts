/**
 * Starts each job, in their order, as soon as its cores are free. One that needs more cores than there are runs alone.
 * Jobs without cores run one after another, beside all others.
 */
export async function schedule<Job extends { readonly cores: number }>(
  jobs: readonly Job[],
  cores: number,
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const waiting = new Set(jobs)
  const running = new Map<Job, Promise<unknown>>()
  const fits = (job: Job): boolean => {
    const taken = [...running.keys()].map((other) => other.cores)
    if (job.cores === 0) return !taken.includes(0)
    // In hundredths, since the sum of fractions is not exact.
    const sum = taken.reduce((all, each) => all + Math.round(100 * each), 0)
    return sum === 0 || sum + Math.round(100 * job.cores) <= 100 * cores
  }
  while (waiting.size > 0 || running.size > 0) {
    for (const job of waiting) {
      if (!fits(job)) continue
      waiting.delete(job)
      running.set(
        job,
        run(job).then(() => running.delete(job)),
      )
    }
    await Promise.race(running.values())
  }
}
