import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { MusterClient } from '../../client/client.ts'
import { printable } from '../../client/review.ts'
import { Board } from '../../dashboard/board.ts'
import { feedSite } from '../../dashboard/feed.ts'
import type { Action } from '../../dashboard/messages.ts'
import { servePage } from '../../dashboard/server.ts'
import { Signer } from '../../dashboard/signer.ts'
import { remoteSocketOf, socketPathOf } from '../agent-access.ts'
import { usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { passphraseOf } from '../operator-key.ts'
import { reportExposure } from '../report-exposure.ts'
import { siteSocketOf } from '../site-access.ts'
import { operatorOf, pageOptionsOf } from './page.ts'
import { hasScreen, showBoard } from './screen.ts'

/** `muster dashboard`. */
export async function showSites(invocation: Invocation): Promise<void> {
  const { flags, terminal, host, hosts = [host] } = invocation
  const key = checkedKey(invocation)
  const page = pageOptionsOf(invocation)
  const finished = new AbortController()
  const signal = AbortSignal.any([invocation.signal, finished.signal])
  const remote = await siteSocketOf(invocation)
  const ownName = remote?.name ?? hostname()
  const board = new Board(hosts.map((each) => each ?? ownName))
  const signer = new Signer(board, operatorOf(invocation), signal)
  let ownsScreen = false
  const clients = new Map(
    hosts.map((each) => [
      each ?? ownName,
      new MusterClient({
        host: each,
        remote,
        socket: each === undefined ? socketPathOf(invocation) : remoteSocketOf(flags),
        key,
        passphrase: (path) => signer.atTerminal(() => passphraseOf(invocation, path)),
        confirm: signer.confirm,
        onSshOutput: (text) =>
          void (
            ownsScreen ||
            terminal.stderr.write(text.replaceAll(/[^\n]+/g, (line) => printable(line.trimEnd())))
          ),
      }),
    ]),
  )
  // A single site that has never responded is an error, as for every other command.
  const onFailure = (error: unknown): void => {
    if (clients.size === 1 && board.sites[0]?.view === null) throw error
  }
  const feeds = Promise.all(
    [...clients].map(([name, client]) => feedSite(board, name, client, signal, onFailure)),
  )
  try {
    // ssh may ask for a password first. In a fleet, one site that is down must not delay the others.
    await Promise.race([
      feeds,
      heard(board, terminal.stdout.isTTY === true || flags.isSet('web') ? 'some' : 'every'),
    ])
    if (signal.aborted) return
    if (flags.isSet('web')) {
      const perform = (action: Action): Promise<string> => {
        const client = 'site' in action ? clients.get(action.site) : undefined
        if (client === undefined || !('site' in action)) throw usage('the dashboard has no such site')
        return signer.perform(client, action)
      }
      board.update({ canSign: key !== undefined })
      return await servePage({ ...page, board, ...(key === undefined ? {} : { perform }) }, signal)
    }
    ownsScreen = hasScreen(terminal)
    await showBoard(board, terminal, signal)
  } finally {
    finished.abort()
    await Promise.all([...clients.values()].map((client) => client.close()))
  }
}

function checkedKey({ flags, terminal }: Invocation): string | undefined {
  const stray = ['operator-key', 'port'].find((name) => flags.isSet(name) && !flags.isSet('web'))
  if (stray !== undefined) throw usage(`--${stray} needs --web`)
  const key = flags.text('operator-key')
  if (key === undefined) return undefined
  if (!existsSync(key)) throw usage(`--operator-key: ${key} does not exist`)
  reportExposure(terminal, key, 'sign requests with it')
  return key
}

/** Resolves when some site, or every site, has responded or failed. */
function heard(board: Board, how: 'some' | 'every'): Promise<void> {
  return new Promise((resolve) => {
    const stop = board.listen(() => {
      if (!board.sites[how](({ view, error }) => view !== null || error !== '')) return
      stop()
      resolve()
    })
  })
}
