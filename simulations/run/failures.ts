import { mkdirSync, writeFileSync } from 'node:fs'
import { Worker } from 'node:worker_threads'
import type { Plan } from '../plan/plan.ts'
import { untilExit } from './until-exit.ts'

const directory = 'simulations/failures'

/** Stores a plan that shows a failure, and prints how to see it again. Returns its file. */
export function keep(plan: Plan, name: string): string {
  const file = `${directory}/${name}-${plan.seed}.json`
  mkdirSync(directory, { recursive: true })
  write(file, plan)
  console.log(`a run with ${faultsOf(plan)} shows it: npm run sim -- --replay ${file}`)
  return file
}

/**
 * Stores a plan that breaks a promise, and then puts a smaller one in its place. This takes up to 400 runs, in a thread
 * of its own: `signal` ends them at any moment, and the smallest plan until then is kept.
 */
export async function keepShrunk(plan: Plan, name: string, signal: AbortSignal): Promise<void> {
  const file = keep(plan, name)
  let smallest = plan
  if (!signal.aborted) {
    console.log('shrinking it …')
    const worker = new Worker(new URL('shrink-worker.ts', import.meta.url), { workerData: plan })
    worker.on('message', (smaller: Plan) => (smallest = smaller))
    worker.on('error', (error) => console.error('shrinking broke down:', error))
    await untilExit(worker, signal)
    write(file, smallest)
  }
  const now = `${faultsOf(smallest)} and ${smallest.nodes} of ${plan.nodes} machines`
  console.log(signal.aborted ? `interrupted: the plan still has ${now}` : `the plan now has ${now}`)
}

function write(file: string, plan: Plan): void {
  writeFileSync(file, `${JSON.stringify(plan, undefined, 2)}\n`)
}

function faultsOf({ faults }: Plan): string {
  return faults.length === 1 ? '1 fault' : `${faults.length} faults`
}
