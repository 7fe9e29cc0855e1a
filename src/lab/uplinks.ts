import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { startInBackground } from './background.ts'
import { type Enclosure, enterBatch, runInside } from './namespaces.ts'
import { endProcess, type ProcessReference } from './processes.ts'
import { labProgram } from './programs.ts'
import { lossRules, routerDevices } from './router-rules.ts'
import type { LabPlace } from './state.ts'

/** Faults of the wire between a place and the internet. Each applies in both directions. */
export interface UplinkQuality {
  /** Default 0. A round trip takes twice as long. */
  readonly delayMs?: number
  /** Default 0; 100 cuts the place off. */
  readonly lossPercent?: number
}

/**
 * Replaces the faults of a place's uplink. Returns the process that delays its frames, if any. Not every kernel has
 * netem, so the wire is led through that process (delay-line.ts):
 *
 *   wireN ─[ bendN ]─ nearN ── (process) ── farN ─[ upN ]
 */
export async function setUplink(
  internet: Enclosure,
  place: LabPlace,
  { delayMs = 0, lossPercent = 0 }: UplinkQuality,
  directory: string,
): Promise<ProcessReference | undefined> {
  const named = (device: string): string => `${device}${place.number}`
  const [wire, up, bend, near, far] = [named('wire'), named('up'), named('bend'), named('near'), named('far')]
  const router = { ...internet, init: place.init }
  await runInside(internet, ['nft', '-f', '-'], lossRules(wire, lossPercent))
  await runInside(router, ['nft', '-f', '-'], lossRules(routerDevices.outside, lossPercent))
  if (place.delayLine !== undefined) {
    await endProcess(place.delayLine)
    await enterBatch(internet, `link set ${wire} master ${up}\nlink del ${bend}\n`)
  }
  if (delayMs === 0) return undefined
  const log = join(directory, `${named('delay')}.log`)
  rmSync(log, { force: true })
  const command = [...labProgram('delay-line'), near, far, String(delayMs)]
  const line = await startInBackground(internet, command, log)
  await line.printed('forwarding')
  await enterBatch(
    internet,
    `link add ${bend} type bridge mcast_snooping 0 forward_delay 0
link set ${near} master ${bend} up
link set ${far} master ${up} up
link set ${bend} up
link set ${wire} master ${bend}
`,
  )
  return line.process
}
