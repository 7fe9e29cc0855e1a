import { resolve } from 'node:path'
import type { DataPlane } from '../adapters/tun/data-plane.ts'
import { ForwarderClient, type ForwarderClientInit } from '../adapters/tun/process/client.ts'
import { killForwarder, reachForwarder } from '../adapters/tun/process/launch.ts'
import { realTime } from '../system/time.ts'

export interface ForwarderInit extends Pick<ForwarderClientInit, 'ending' | 'onNewAddress'> {
  /** Starts `muster`. */
  readonly program: readonly string[]
}

/** The forwarder's process, or this one for a program that embeds the agent. */
export async function createDataPlane(
  root: string,
  forwarder: ForwarderInit | undefined,
  isFresh: boolean,
): Promise<DataPlane> {
  if (forwarder === undefined) {
    const { LocalPlane } = await import('../adapters/tun/data-plane.ts')
    return new LocalPlane({ clock: realTime })
  }
  const directory = resolve(`${root}/run/muster`)
  return new ForwarderClient({
    ...forwarder,
    isFresh,
    connect: (signal) => reachForwarder(directory, [...forwarder.program, 'forwarder'], signal),
    kill: () => killForwarder(directory),
  })
}
