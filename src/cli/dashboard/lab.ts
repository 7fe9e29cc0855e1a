import { existsSync } from 'node:fs'
import { MusterClient } from '../../client/client.ts'
import { Board } from '../../dashboard/board.ts'
import { LabSite } from '../../dashboard/lab-site.ts'
import type { Action } from '../../dashboard/messages.ts'
import { servePage } from '../../dashboard/server.ts'
import { Signer } from '../../dashboard/signer.ts'
import { recordScenario } from '../../dashboard/simulation.ts'
import { openLab } from '../../lab/lab.ts'
import { operatorKeyOf } from '../../lab/operator.ts'
import { usage, wholeNumber } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { operatorOf, pageOptionsOf } from './page.ts'

/** `muster lab dashboard`. */
export async function showLab(invocation: Invocation): Promise<void> {
  const scenario = invocation.flags.text('scenario')
  if (scenario !== undefined) return showScenario(invocation, scenario)
  const page = pageOptionsOf(invocation)
  const lab = openLab(invocation.flags.text('name'))
  const finished = new AbortController()
  const signal = AbortSignal.any([invocation.signal, finished.signal])
  const name = lab.name === 'default' ? 'lab' : `lab ${lab.name}`
  const board = new Board([name])
  const signer = new Signer(board, operatorOf(invocation), signal)
  const key = [operatorKeyOf(lab.state)].find(existsSync)
  const site = new LabSite(
    lab,
    board,
    name,
    (socket) => new MusterClient({ socket, key, confirm: signer.confirm }),
  )
  const perform = (action: Action): Promise<string> => {
    if (!('site' in action)) return site.perform(action)
    if (site.client === undefined) throw usage('no agent is running')
    return signer.perform(site.client, { ...action, site: name })
  }
  board.update({ canSign: key !== undefined })
  try {
    await Promise.all([site.follow(signal), servePage({ ...page, board, perform }, signal)])
  } finally {
    finished.abort()
  }
}

async function showScenario(invocation: Invocation, file: string): Promise<void> {
  const { flags, terminal, signal } = invocation
  const page = pageOptionsOf(invocation)
  const seed = wholeNumber('seed', flags.text('seed') ?? '', 0, 999_999_999)
  terminal.stderr.write(`Simulating ${file} with seed ${seed}\n`)
  const { name, marks, frames } = await recordScenario(file, seed, signal)
  const board = new Board([name])
  board.update({ replay: { marks, frames: frames.map(({ atMs, view }) => ({ atMs, tone: view.tone })) } })
  board.updateSite(name, { view: frames[0]?.view ?? null })
  await servePage({ ...page, board, frames: frames.map(({ view }) => view) }, signal)
}
