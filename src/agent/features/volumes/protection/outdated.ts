import { z } from 'zod'
import type { OutdatedVolume, OutdatedVolumes, VolumeCommand } from '../../../../api/volume-resources.ts'
import { lastBackup } from '../../../../core/backups/volume-choice.ts'
import { parseJson } from '../../../../core/model/json.ts'
import { directoryOf, type S3Credentials } from '../../../../core/model/volumes.ts'
import { failure, type Work } from '../work.ts'
import { laterOffsite } from './candidates.ts'
import { pathAt } from './directories.ts'
import type { Parts } from './parts.ts'
import { backupsOf, type FoundDirectory, lastGeneration, type Survey, type Surveyor } from './survey.ts'

// A restored etcd may name a directory that other data has replaced, and the kubelet would mount it at once. So such
// directories are found and set aside beforehand, which needs no server. Each node does that for itself, and an operator
// adds what only their key can read.

/** How long a node that has just booted waits for its links. */
const linksMs = 15_000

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
  directories: readonly FoundDirectory[] = survey.directories,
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
  const items = (await Promise.all(directories.map(check))).flat()
  return { items, fault }
}

/** Before this node starts k3s with another etcd. Throws only if a directory that is outdated stays in its place. */
export async function withdrawOwn(parts: Parts, surveyor: Surveyor, work: Work): Promise<void> {
  const { self, peers, directories, time, logger } = parts
  const found = await directories.list().catch(() => [])
  if (!found.some(({ stage }) => stage === 'live' || stage === 'held')) return
  const giveUpAt = time.now() + linksMs
  while (peers.all.some(({ isAwaited }) => isAwaited) && time.now() < giveUpAt && !work.signal.aborted)
    await time.sleep(500, work.signal)
  const survey = await surveyor.takeForEpoch(work.report)
  const own = survey.directories.filter(({ peer }) => peer.id === self)
  const { items, fault } = await findOutdated(parts, survey, undefined, work, own)
  // A check that was cut short must not count.
  work.signal.throwIfAborted()
  if (fault !== '') logger.info({ reason: 'Volumes' }, `cannot check for later data off-site: ${fault}`)
  for (const { path, claim } of items) {
    logger.warn(
      { reason: 'VolumeOutdated' },
      `keeping the pods of ${claim} from this node's data, because there is later data: see \`muster volume list\``,
    )
    await setAside(parts, path, work)
  }
}

/** On the directory's node. The request is void once etcd has been restored. */
export async function withdraw(
  parts: Parts,
  { nodeId, path, history }: Withdrawal,
  work: Work,
): Promise<void> {
  if (nodeId !== parts.self || history !== parts.peers.history)
    throw failure('the cluster has changed since the request was signed', 'Run the command again.')
  await setAside(parts, path, work)
}

async function setAside(parts: Parts, path: string, { signal }: Work): Promise<void> {
  const { directories, locks, precedence, logger } = parts
  const { volume, claim } = directoryOf(path)
  precedence.noteMove([volume])
  await locks.hold([volume], signal, async () => {
    for (const { path: own, stage } of await directories.list()) {
      if (own !== path || (stage !== 'live' && stage !== 'held')) continue
      await directories.mark('withdrawn', path)
      await directories.shift(path, stage, 'aside')
      logger.info(
        { reason: 'VolumeSetAside' },
        `set aside the outdated data of ${claim}, in ${pathAt('aside', path)}`,
      )
    }
  })
}
