import { parseWindow } from '../../client/rollout/window.ts'
import type { AppOptions, AppSettings } from '../../client/types.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { optionsOf } from '../agent-access.ts'
import { durationMs, timeoutMsOf, usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'

export function appOptionsOf(invocation: Invocation): AppOptions {
  const { flags } = invocation
  const [window, interval] = [flags.text('window'), flags.text('poll-interval')]
  return {
    ...optionsOf(invocation),
    wait: !flags.isSet('no-wait'),
    backup: !flags.isSet('no-backup'),
    timeoutMs: timeoutMsOf(flags),
    follow: flags.isSet('follow'),
    delegate: flags.isSet('delegate'),
    window: window === undefined ? undefined : parseWindow(window),
    pollMs: interval === undefined ? undefined : durationMs('poll-interval', interval),
    settings: (name) => settingsOf(invocation, name),
  }
}

async function settingsOf({ site, flags, terminal }: Invocation, name: string): Promise<AppSettings> {
  const print = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const saved =
    site && (await (await import('../../client/folder/apps.ts')).readAppSettings(site, name, print))
  const key = flags.text('release-key')
  const values = flags.texts('values').map((text) => {
    const [, part, path] = /^([^=]+)=(.+)$/.exec(text) ?? []
    if (part === undefined || path === undefined) throw usage(`--values takes PART=FILE, not '${text}'`)
    return [part, readSavedText(path)] as const
  })
  return {
    ...saved,
    values: { ...saved?.values, ...Object.fromEntries(values) },
    ...(key !== undefined && { releaseKeys: [readSavedText(key)] }),
  }
}
