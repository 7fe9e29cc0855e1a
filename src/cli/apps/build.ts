import { dirname, join } from 'node:path'
import { versionPattern } from '../../apps/release.ts'
import { type BuildOptions, buildRelease, listImages } from '../../client/apps/build.ts'
import { readAppFile } from '../../config/app-file.ts'
import { formatDiagnostic } from '../../config/index.ts'
import { MusterError } from '../../errors/index.ts'
import { signingKey } from '../../os/image/signing.ts'
import { isFile } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { isK3sVersion, k3sVersion } from '../k3s-release.ts'
import { mountsOfSite } from './site-mounts.ts'

export async function buildApp(invocation: Invocation): Promise<void> {
  const { flags, terminal, site } = invocation
  const options = await optionsOf(invocation)
  if (flags.isSet('dry-run'))
    return void terminal.stdout.write((await listImages(options)).map((name) => `${name}\n`).join(''))
  const path = flags.text('signing-key') ?? site?.path('releaseKey')
  if (path === undefined)
    throw usage(
      'run this in a site folder, or pass --signing-key FILE (`openssl genpkey -algorithm ed25519` makes one)',
    )
  const isNew = !flags.isSet('signing-key') && !(await isFile(path))
  const { privateKey } = signingKey(path, isNew)
  if (isNew) terminal.stderr.write(`Created ${path}, which signs this site's releases.\n`)
  const destination =
    flags.text('out') ?? join(site?.path('output') ?? '.', `${options.file.name}-${options.version}.app`)
  terminal.stdout.write(`${await buildRelease(options, privateKey, destination)}\n`)
}

async function optionsOf({
  words: [given = '.'],
  flags,
  terminal,
  signal,
  site,
}: Invocation): Promise<BuildOptions> {
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const path = /\.ya?ml$/.test(given) || (await isFile(given)) ? given : join(given, 'app.yaml')
  const { value: file, diagnostics } = readAppFile({ path, text: readSavedText(path) })
  for (const each of diagnostics) say(formatDiagnostic(each, { colour: false }).trimEnd())
  if (file === undefined) throw new MusterError('ERR_APP_BUILD', { detail: `${path} has errors` })
  const version = flags.text('app-version') ?? file.version ?? ''
  if (!versionPattern.test(version))
    throw usage(`set \`version\` in ${path}, or --app-version, to a version such as 2.4.0`)
  const ofIsos =
    site?.settings().image?.architectures ??
    site?.isos().map((iso) => (dirname(iso) === site.path('output') ? 'amd64' : 'arm64'))
  const wanted = [flags.texts('arch'), file.architectures, ofIsos].find((list) => list?.length) ?? ['amd64']
  const k3s = site?.settings().k3s ?? ''
  const config = site?.existing('config')
  return {
    mounts: config === undefined ? undefined : mountsOfSite({ path: config, text: readSavedText(config) }),
    file,
    version,
    directory: dirname(path),
    architectures: (['amd64', 'arm64'] as const).filter((each) => wanted.includes(each)),
    kubeVersion: isK3sVersion(k3s) ? k3s : k3sVersion,
    helm: flags.texts('helm'),
    environment: terminal.environment,
    signal,
    say,
  }
}
