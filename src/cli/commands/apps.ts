import { backupFlag, delegationFlags, mediaFlags, settingFlags } from '../apps/flags.ts'
import { archFlag } from '../arch-flag.ts'
import { agentFlags, type Command, type Flag, forceFlag, outputFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'

const changeFlags: Readonly<Record<string, Flag>> = {
  ...backupFlag,
  'no-wait': { group: 'Waiting', type: 'boolean', summary: 'return when the site has the request' },
  timeout: {
    group: 'Waiting',
    type: 'string',
    value: 'TIME',
    summary: 'stop waiting after this long; the site continues',
  },
  ...signingFlags,
  ...outputFlag,
  ...agentFlags,
}

export const appCommands: readonly Command[] = [
  {
    path: ['app', 'build'],
    usesSite: true,
    summary: 'Make one signed release of charts, manifests and their container images',
    description: `Reads app.yaml (docs/reference/applications.md), renders its parts, and pulls their images without Docker. The release
also contains the Helm 4 that applies it: yours, or one that is downloaded ($MUSTER_HELM_RELEASES names a mirror).`,
    positionals: [{ name: 'PATH', optional: true }],
    flags: {
      out: {
        type: 'string',
        value: 'DESTINATION',
        summary: 'a file, or oci:REGISTRY/REPOSITORY:TAG (default: NAME-VERSION.app)',
      },
      'app-version': { type: 'string', value: 'VERSION', summary: 'overrides `version` of app.yaml' },
      arch: { ...archFlag("of app.yaml, or the site's ISOs").arch, multiple: true },
      'signing-key': {
        type: 'string',
        value: 'FILE',
        summary: "the release key, Ed25519 in PEM (default: the site folder's)",
      },
      helm: {
        type: 'string',
        value: 'FILE',
        multiple: true,
        summary: "Helm 4 for this computer, or for the nodes' architectures",
      },
      'dry-run': { type: 'boolean', summary: 'only render, and list the images' },
    },
    examples: [
      'muster app build shop',
      'muster app build --signing-key ci.key --out oci:registry.example.com/shop:stable',
    ],
    run: async (invocation) => (await import('../apps/build.ts')).buildApp(invocation),
  },
  {
    path: ['app', 'apply'],
    summary: 'Install or upgrade an application from a release',
    description: `Sends only what the site lacks. Every online node imports the images, the site takes a backup, and Helm applies the
parts. If they do not become healthy, the site rolls back. Interrupting the command does not stop the site.`,
    positionals: [{ name: 'RELEASE' }],
    flags: { ...settingFlags, ...delegationFlags, ...forceFlag, ...changeFlags },
    subject: 'agent',
    examples: [
      'muster app apply out/shop-2.4.0.app',
      'muster app apply oci:registry.example.com/shop:stable --follow --window 02:00-04:00',
    ],
    run: async (invocation) => (await import('../apps/operate.ts')).change(invocation, 'applyApp'),
  },
  {
    path: ['app', 'status'],
    summary: 'Show the versions of each application, and whether it is ready',
    description: `Exits with 0 only if every application is ready. The exit code is 1 if a change has failed or pods are not ready, and 3
while a change is under way or no server can check the pods.`,
    positionals: [{ name: 'NAME', optional: true }],
    flags: { ...outputFlag, ...agentFlags },
    subject: 'agent',
    examples: ['muster app status', 'muster app status shop -o json'],
    run: async (invocation) => (await import('../apps/operate.ts')).status(invocation),
  },
  {
    path: ['app', 'diff'],
    summary: 'Check a release against the site, and show what it would change',
    description: 'Uploads the release to a node, which keeps it for an hour.',
    positionals: [{ name: 'RELEASE' }],
    flags: { ...settingFlags, ...signingFlags, ...outputFlag, ...agentFlags },
    subject: 'agent',
    examples: ['muster app diff out/shop-2.4.0.app'],
    run: async (invocation) => (await import('../apps/operate.ts')).diff(invocation),
  },
  {
    path: ['app', 'rollback'],
    summary: 'Go back to the previous release and values, but not to the previous data',
    description: 'Repeating it changes nothing. For any other version, use `muster app apply`.',
    positionals: [{ name: 'NAME' }],
    flags: changeFlags,
    subject: 'agent',
    examples: ['muster app rollback shop'],
    run: async (invocation) => (await import('../apps/operate.ts')).change(invocation, 'rollBackApp'),
  },
  {
    path: ['app', 'remove'],
    summary: 'Uninstall an application, and keep its volumes',
    positionals: [{ name: 'NAME' }],
    flags: changeFlags,
    subject: 'agent',
    examples: ['muster app remove shop'],
    run: async (invocation) => (await import('../apps/operate.ts')).change(invocation, 'removeApp'),
  },
  {
    path: ['app', 'secret'],
    usesSite: true,
    summary: "List or change an application's Secrets, encrypted in the site folder",
    positionals: [{ name: 'NAME' }, { name: 'SECRET', optional: true }],
    flags: {
      'from-env-file': {
        type: 'string',
        value: 'FILE',
        multiple: true,
        summary: 'add keys from lines of KEY=VALUE; `-` is standard input',
      },
      'from-file': {
        type: 'string',
        value: 'KEY=FILE',
        multiple: true,
        summary: 'add a key with the content of a file',
      },
      type: {
        type: 'string',
        value: 'TYPE',
        summary: 'set its type, such as kubernetes.io/dockerconfigjson',
      },
      label: {
        type: 'string',
        value: 'KEY=VALUE',
        multiple: true,
        summary: 'add a label; `KEY-` removes one',
      },
      delete: { type: 'boolean', summary: 'delete the Secret from the folder' },
    },
    examples: ['muster app secret shop database --from-env-file db.env', 'muster app secret shop'],
    run: async (invocation) => (await import('../apps/secret.ts')).editSecret(invocation),
  },
  {
    path: ['stick'],
    summary: 'Put applications or an OS upgrade on a USB stick, for any node of a site',
    description: `DIRECTORY is the top of a FAT32 stick with the label MUSTER-USB. In a site folder, the stick gets that site's values and
a signed request. Elsewhere it gets only the releases, for every site that has delegated to their key.`,
    positionals: [{ name: 'DIRECTORY' }],
    flags: {
      ...mediaFlags,
      downgrade: { type: 'boolean', summary: 'apply it even if the site runs a higher version' },
      ...backupFlag,
      image: {
        type: 'string',
        value: 'SOURCE',
        multiple: true,
        summary: 'add an OS upgrade, as for `muster rollout start`',
      },
      rollout: {
        type: 'string',
        value: 'FILE',
        inSite: (site) => site.existing('rollout'),
        summary: 'with --image: saved output of `muster rollout status -o json`',
      },
      ...signingFlags,
    },
    examples: [
      'muster stick /media/MUSTER-USB --app out/shop-2.4.0.app',
      'muster stick /media/MUSTER-USB --image out/muster.iso',
    ],
    run: async (invocation) => (await import('../apps/media.ts')).makeStick(invocation),
  },
]
