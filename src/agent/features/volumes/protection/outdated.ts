import { z } from 'zod'
import type { OutdatedVolume, OutdatedVolumes, VolumeCommand } from '../../../../api/volume-resources.ts'
import { lastBackup } from '../../../../core/backups/volume-choice.ts'
import { parseJson } from '../../../../core/model/json.ts'
import { directoryOf, type S3Credentials } from '../../../../core/model/volumes.ts'
import { failure, type Work } from '../work.ts'
import { laterOffsite } from './candidates.ts'
import { pathAt } from './directories.ts'
import type { Parts } from './parts.ts'
import { backupsOf, type FoundDirectory, lastGeneration, type Survey } from './survey.ts'

// A restored etcd may name a directory that other data has replaced, and the kubelet would mount it at once. So such
// directories are found and set aside beforehand. That needs no server, and an operator vouches for the evidence.

type Withdrawal = Extract<VolumeCommand, { kind: 'withdraw' }>

const withdrawal: z.ZodType<Withdrawal> = z.object({
  kind: z.literal('withdraw'),
  nodeId: z.string(),
  path: z.string(),
  history: z.string(),
})

/** Undefined for any other command. */
export function withdrawalIn(text: string): Withdrawal | undefined {
  return withdrawal.safeParse(parseJson(text)).data
}

export async function findOutdated(
  parts: Parts,
  survey: Survey,
  credentials: S3Credentials | undefined,
  { signal }: Work,
): Promise<OutdatedVolumes> {
  let fault = ''
  const check = async (found: FoundDirectory): Promise<readonly OutdatedVolume[]> => {
    const { volume: name, path, peer, stage, generation } = found
    if (stage !== 'live' && stage !== 'held') return []
    const claim = parts.inventory.known?.find((one) => one.name === name)?.claim || found.claim
    const offsite = await laterOffsite(parts, { name, claim, path }, credentials, signal)
    fault ||= offsite.fault
    const all = { ...survey, copies: [...survey.copies, ...offsite.copies] }
    if (generation >= lastGeneration(all, name)) return []
    return [{ claim, node: peer.name, nodeId: peer.id, path, backup: lastBackup(backupsOf(offsite.copies)) }]
  }
  const items = (await Promise.all(survey.directories.map(check))).flat()
  return { items, fault }
}

/** On the directory's node. The request is void once etcd has been restored. */
export async function withdraw(parts: Parts, request: Withdrawal, { signal }: Work): Promise<void> {
  const { self, peers, directories, locks, precedence, logger } = parts
  const { nodeId, path, history } = request
  const { volume, claim } = directoryOf(path)
  if (nodeId !== self || history !== peers.history)
    throw failure('the cluster has changed since the request was signed', 'Run the command again.')
  precedence.noteMove([volume])
  await locks.hold([volume], signal, async () => {
    for (const { path: own, stage } of await directories.list()) {
      if (own !== path || (stage !== 'live' && stage !== 'held')) continue
      await directories.markWithdrawn(path)
      await directories.shift(path, stage, 'aside')
      logger.info(
        { reason: 'VolumeSetAside' },
        `set aside the outdated data of ${claim}, in ${pathAt('aside', path)}`,
      )
    }
  })
}
