import { formatDiagnostic, readConfig, type Rule } from '../../config/index.ts'
import { MusterError } from '../../errors/index.ts'
import { readAccounts } from '../boot/plan-users.ts'
import { savedText } from '../../system/saved-text.ts'
import { kernelParameters, persistentPaths, systemPaths } from '../model/layout.ts'
import { accountsRule, machineRule } from './machine-rule.ts'
import type { Root } from './root/root.ts'

const configDirectory = 'usr/lib/muster/config.d'

/** Warnings about what a Dockerfile, `--tree` or `--kernel-arguments` put into an image, and a machine cannot use. */
export function unusableContent(root: Root, kernelArguments: readonly string[]): readonly string[] {
  return [...hiddenFiles(root), ...configErrors(root, kernelArguments)]
}

/** A configuration was validated against the accounts of the default root. Says what differs with these. Throws ERR_CONFIG_INVALID. */
export function checkAccounts(root: Root, text: string | undefined, say: (line: string) => void): void {
  const faultsBy = (rule: Rule): ReturnType<typeof readConfig>['diagnostics'] =>
    readConfig([{ path: 'the configuration', text: text ?? '' }], 'machine', [rule], 'new').diagnostics
  const known = new Set(faultsBy(machineRule).map(({ path, message }) => `${path} ${message}`))
  const accounts = readAccounts((path) => root.read(path)?.toString() ?? '')
  const faults = faultsBy(accountsRule(accounts)).filter(
    ({ path, message }) => !known.has(`${path} ${message}`),
  )
  for (const fault of faults) say(formatDiagnostic(fault, { colour: false }))
  const count = faults.filter(({ severity }) => severity === 'error').length
  if (count > 0) throw new MusterError('ERR_CONFIG_INVALID', { count })
}

function hiddenFiles(root: Root): readonly string[] {
  return [systemPaths.config, systemPaths.persistent, '/var/lib/muster', ...persistentPaths].flatMap(
    (mount) => {
      const [path] = [...root.walk(mount.slice(1))].find(([, { kind }]) => kind === 'file') ?? []
      const remedy = path?.includes('/agent/images/') === true ? '--airgap' : '`write_files`'
      return path === undefined
        ? []
        : [`/${path} is hidden on a machine, which mounts its disk at ${mount}: use ${remedy}`]
    },
  )
}

/** They do not stop the build: a site's file may complete the image's own configuration. */
function configErrors(root: Root, kernelArguments: readonly string[]): readonly string[] {
  const prefix = `${kernelParameters.config}=`
  const encoded = kernelArguments.findLast((word) => word.startsWith(prefix))?.slice(prefix.length) ?? ''
  const sources = [
    ...root
      .list(configDirectory)
      .filter((name) => /\.ya?ml$/.test(name))
      .map((name) => `${configDirectory}/${name}`)
      .map((path) => ({ path: `/${path}`, ...savedText(root.read(path) ?? Buffer.alloc(0)) })),
    { path: kernelParameters.config, ...savedText(Buffer.from(encoded, 'base64')) },
  ]
  return readConfig(sources, 'machine', [machineRule], 'new')
    .diagnostics.filter(({ severity }) => severity === 'error')
    .map(({ file, line, path, message }) => `the installer may refuse ${file}:${line}: ${path} ${message}`)
}
