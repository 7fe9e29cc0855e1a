import { join } from 'node:path'
import { Background, startInBackground } from './background.ts'
import { machineOf } from './hosts.ts'
import type { PlaceLayout } from './places.ts'
import { type LabState, updateLabState } from './state.ts'

// A lab with `--relay` has a public machine that runs `muster relay`, and its token names that machine.

export const relayMachine = 'relay'

export const relayPlace: PlaceLayout = { name: 'hosting', kind: 'public', hosts: 0, extras: [relayMachine] }

/** Whether a name means the lab's relay. */
export function isRelay({ relay }: LabState, name: string): boolean {
  return relay !== undefined && name === relayMachine
}

/** Path of the file with the relay's key. */
export function relayKeysOf({ directory }: LabState): string {
  return join(directory, 'relay.keys')
}

export function relayLogOf({ directory }: LabState): string {
  return join(directory, relayMachine, 'relay.log')
}

/** The relay's process, which may have ended. */
export function relayOf(state: LabState): Background {
  return new Background(state.relay?.process, ['muster', 'relay'], relayLogOf(state))
}

/** Starts the relay unless it runs. Returns the state that has its process. */
export async function startRelay(state: LabState): Promise<LabState> {
  if (relayOf(state).isRunning) return state
  const command = [...state.program, 'relay', '--keys', relayKeysOf(state)]
  const { process } = await startInBackground(
    machineOf(state, relayMachine).enclosure,
    command,
    relayLogOf(state),
  )
  return updateLabState(state.name, (latest) => ({ ...latest, relay: { process } }))
}
