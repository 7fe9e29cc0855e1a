import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { admitRequest, voucherFor } from '../client/admission.ts'
import { callRoute } from '../api/call.ts'
import { KeyFile } from '../client/operator.ts'
import { labHostsMax } from './addresses.ts'
import { socketOf } from './hosts.ts'
import type { LabHost, LabState } from './state.ts'

// A lab that makes its own token plays its operator too.

/** How long an agent may take to answer for the first time. */
const answersWithinMs = 60_000

/** How long the voucher of a lab lets machines in: longer than any lab runs. */
const voucherMs = 365 * 86_400_000

/** Path of the operator's key. A lab started with `--config` has none. */
export function operatorKeyOf({ directory }: Pick<LabState, 'directory'>): string {
  return join(directory, 'operator.key')
}

function keyOf(state: LabState): KeyFile {
  return new KeyFile(operatorKeyOf(state), () => Promise.resolve(''))
}

/** A voucher for all hosts that the lab can have. */
export function labVoucher(state: LabState, token: string): Promise<string> {
  return voucherFor(keyOf(state), { token }, labHostsMax, new Date(Date.now() + voucherMs))
}

/** Admits a host to the cluster, once its agent responds. */
export async function admitHost(state: LabState, host: LabHost): Promise<void> {
  const socket = socketOf(host)
  const giveUpAt = performance.now() + answersWithinMs
  for (;;) {
    try {
      const access = await callRoute(socket, 'GET /v1/access')
      await callRoute(socket, 'POST /v1/order', await admitRequest(keyOf(state), access, access.self.nodeId))
      return
    } catch (error) {
      // The agent is starting. If it has exited instead, this times out, and its log has the reason.
      if (performance.now() > giveUpAt) throw error
      await sleep(250)
    }
  }
}
