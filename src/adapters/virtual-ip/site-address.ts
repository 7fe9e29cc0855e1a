import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { SiteAddress } from '../../core/model/service-ports.ts'
import { exists, replaceFile } from '../../system/files.ts'
import { Keepalived, type KeepalivedComponents, type KeepalivedInit, uptime } from './keepalived.ts'
import { forSite } from './purposes.ts'
import { removeVrrpFilter } from './vrrp-filter.ts'

/** A restart of the agent moves nothing. */
const leaseSeconds = 20

/** With this in its tracked file, keepalived holds nothing. */
const ineligible = -254

/** The node with the highest priority holds the address. Without its agent, a node only loses priority. */
export function createSiteAddress(
  components: Omit<KeepalivedComponents, 'answersAt'>,
  init: KeepalivedInit,
): SiteAddress {
  const { address, directory } = init
  const priorityFile = join(directory, 'priority')
  const keepalived = new Keepalived(
    { ...components, answersAt: async () => false },
    { ...init, priorityFile },
    forSite,
  )
  let written: number | undefined
  const write = async (value: number): Promise<void> => {
    if (value === written) return
    await mkdir(directory, { recursive: true, mode: 0o755 })
    await replaceFile(priorityFile, (part) => writeFile(part, `${value}\n`))
    written = value
  }
  return {
    address,
    takePart: async (priority, nodes) => {
      if (written === undefined && !(await exists(priorityFile))) await write(ineligible)
      // A node that has it as its own address announces only those of the other family, and must keep it.
      const holders = nodes.filter((node) => node.includes(':') === address.includes(':'))
      const blocker = (await keepalived.run()) ?? (await keepalived.conflict(holders))
      // A service manager that is too busy to answer has not stopped a keepalived that runs.
      if (blocker?.reason !== 'KeepalivedFailed') await write(blocker === undefined ? priority : ineligible)
      await keepalived.leaseUntil((await uptime()) + leaseSeconds)
      return {
        device: written === ineligible ? undefined : keepalived.device,
        isHere: keepalived.isHere,
        blocker: blocker ?? keepalived.trouble,
      }
    },
    giveAway: async () => {
      await write(ineligible)
      await keepalived.stop()
    },
  }
}

export async function dropSiteAddress({
  services,
  exec,
}: Omit<KeepalivedComponents, 'answersAt'>): Promise<void> {
  await services.stop(forSite.unit)
  await removeVrrpFilter(exec, forSite.table)
}
