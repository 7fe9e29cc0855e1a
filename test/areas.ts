/** A piece of the product, and the slow tests that cover it. CI's tests are not named, because they always run. */
export interface Area {
  /** Globs. A file may belong to several areas, and every file of `src` belongs to one at least. */
  readonly paths: readonly string[]
  /** Names from scripts/ci/parts.ts. A test's own files, and the pages that it executes, concern it anyway. */
  readonly parts: readonly string[]
}

const feature = (names: string): string => `src/agent/features/${names}/**`

/** An emulated machine takes most of an hour without KVM, so each of these areas names only what its test alone proves. */
const hardware: Readonly<Record<string, Area>> = {
  'power-cuts': {
    paths: [
      'src/os/disk/{boot-entries,disk-target,file-systems,loader-files}.ts',
      'src/os/install/{install-image,write-image,upgrade-loader}.ts',
      'src/os/model/{gpt,loader-upgrade,partitions}.ts',
    ],
    parts: ['vm-power'],
  },
  'boot-recovery': {
    paths: [
      'src/os/image/initrd/{count,distrust,erase,init}.sh',
      'src/os/install/{erasable,install-machine,renew-recovery,require-media,reset}.ts',
      'src/os/boot/{erase-prompt,health,health-wait}.ts',
      'src/os/model/{recovery-check,reset-level}.ts',
      'src/agent/features/apps/{media,stick-image}.ts',
    ],
    parts: ['vm-recovery'],
  },
  'secure-boot': {
    paths: [
      'src/os/secure/**',
      'src/os/image/initrd/unlock.sh',
      'src/os/image/{microsoft-certificates,secure-boot-keys}.ts',
      'src/os/image/stages/{sign,uki}.ts',
      'src/os/install/{boot-security,encrypted-disk,prepare-encryption,retire-keys,seals}.ts',
      feature('encryption'),
    ],
    parts: ['vm-secure-boot', 'lab-small-site'],
  },
  netboot: {
    paths: [
      'src/os/netboot/**',
      'src/os/image/initrd/{lease,netboot}.sh',
      'src/os/image/{stages/network-initrd,root/module-files}.ts',
      feature('netboot'),
    ],
    parts: ['vm-netboot', 'lab-small-site'],
  },
  'data-disks': {
    paths: ['src/**/*data-{disk,mounts,file-system}*', 'src/os/model/crypt-table.ts'],
    parts: ['vm-data-disks'],
  },
  drivers: {
    paths: ['src/os/image/distributions/extensions.ts', 'src/os/image/stages/*modules.{sh,ts}'],
    parts: ['vm-drivers'],
  },
  templates: {
    paths: ['src/config/seed/**', 'src/os/image/card/write-template.ts'],
    parts: ['vm-clones'],
  },
  'wifi-and-bonds': {
    paths: ['src/os/boot/{network-files,plan-network,wifi}.ts', 'src/os/rootfs/**/*{.network,wifi*}'],
    parts: ['vm-links'],
  },
  'lan-addresses': {
    paths: ['src/os/boot/lan-links.ts', 'src/system/hardware.ts', 'src/adapters/machine/locate.ts'],
    parts: ['vm-unlike-machines'],
  },
  'boot-units': { paths: ['src/os/rootfs/**/*.{service,socket,mount}'], parts: ['vm-three-machines'] },
  architectures: {
    paths: ['src/os/image/{emulator.ts,with-emulator.sh}', 'src/os/releases/image-set*.ts'],
    parts: ['vm-mixed-site', 'lab-mixed-site'],
  },
  'raspberry-pi': {
    paths: [
      'src/os/image/card/{boot.cmd,raspberry-pi.ts,write-card.ts}',
      'src/os/image/initrd/card.sh',
      'src/os/{model/card,install/setup-card}.ts',
    ],
    parts: ['vm-raspberry-pi'],
  },
  distributions: {
    paths: [
      'src/os/image/distributions/**',
      'src/os/image/{root,sbom}/**',
      'src/os/registry/cosign.ts',
      'src/lab/vm/image-test/**',
    ],
    parts: ['vm-any-linux'],
  },
}

export const areas: Readonly<Record<string, Area>> = {
  protocol: {
    paths: [
      'src/core/*.ts',
      'src/core/{addresses,consensus,identity,membership,model,node,planner}/**',
      'simulations/{explore,mutants}/**',
    ],
    parts: ['explorer', 'mutants', 'sim-hostile', 'sim-releases', 'lab-main-job'],
  },
  simulator: {
    paths: ['simulations/{checkers,corpus,kernel,plan,releases,run,scenarios,trials,world}/**'],
    parts: ['mutants', 'sim-*', 'all-cases'],
  },
  state: {
    paths: [
      'src/adapters/store/**',
      'src/agent/{agent,bootstrap-right,create-node,event-loop}.ts',
      'src/system/files.ts',
    ],
    parts: ['lab-crash-points', 'sim-crashes', 'sim-disks'],
  },
  k3s: {
    paths: [
      'src/core/k3s/**',
      'src/adapters/k3s/*',
      'src/adapters/{service,systemd}/**',
      'src/agent/local-k3s.ts',
      feature('preload'),
      'simulations/k3s-contract/**',
    ],
    parts: ['lab-main-job', 'lab-losses', 'lab-disasters', 'sim-k3s'],
  },
  nodes: {
    paths: [
      feature('{cluster,nodes}'),
      'src/core/node/departure.ts',
      'src/core/planner/{deaths,roles,roster,spares}.ts',
      'src/client/{leave,nodes,spec,spec-changes}.ts',
      'src/cli/commands/{draining,leaving,nodes,spec}.ts',
    ],
    parts: ['lab-losses', 'lab-life'],
  },
  witness: {
    paths: [feature('witness'), 'src/core/planner/witness.ts'],
    parts: ['lab-witness', 'sim-witness'],
  },
  clocks: {
    paths: [feature('clock'), 'src/adapters/{wall-clock,k3s/date-repair}.ts', 'src/core/model/time-*.ts'],
    parts: ['lab-clocks', 'sim-clocks'],
  },
  access: {
    paths: [
      'src/cli/revocation.ts',
      'src/core/token/**',
      'src/core/{node/admission-control,planner/access}.ts',
      'src/adapters/crypto/**',
      'src/adapters/k3s/firewall*.ts',
      'src/adapters/libp2p/{admission,connection-gater,deny-list}.ts',
      feature('token'),
      'src/client/{access,admission,operator,review,settings-request}.ts',
      'src/cli/commands/{access*,key,token}.ts',
    ],
    parts: ['lab-revocations', 'lab-access', 'lab-outsiders', 'lab-secrets', 'sim-access'],
  },
  recovery: {
    paths: [
      'src/{adapters,core}/backups/**',
      'src/core/{node/epochs,planner/epoch}.ts',
      feature('backups'),
      'src/client/{backups.ts,recovery/**}',
      'src/cli/commands/{backup,recovery}.ts',
    ],
    parts: ['lab-disasters', 'lab-small-site', 'sim-disasters'],
  },
  links: {
    paths: ['src/adapters/{libp2p,netlink}/**', 'src/components/{link-keys,subnetwork}.ts', feature('names')],
    parts: ['lab-discovery', 'lab-networks', 'lab-nat', 'lab-two-places'],
  },
  overlay: {
    paths: [
      'src/core/overlay/**',
      'src/adapters/{port-mapping,tun}/**',
      'src/agent/{forwarder,node-addresses,relay}.ts',
      'src/core/planner/{places,together}.ts',
    ],
    parts: ['lab-nat', 'lab-two-places', 'sim-nat'],
  },
  'remote-commands': {
    paths: [
      'src/client/{connect,ssh}/**',
      'src/agent/operator-gate.ts',
      'src/cli/{remote,commands/connect}.ts',
    ],
    parts: ['lab-far', 'lab-two-places'],
  },
  addresses: {
    paths: [feature('{api-address,services}'), 'src/adapters/{mdns,virtual-ip}/**'],
    parts: ['lab-addresses', 'lab-unattended'],
  },
  rollouts: {
    paths: [
      feature('rollouts'),
      'src/core/*/{reboot,rollout,schedule}*.ts',
      'src/os/{releases,site-config}/**',
      'src/{cli,client}/rollout/**',
      'src/agent/{chunk-fetcher,shared-chunks}.ts',
    ],
    parts: ['lab-rollout', 'lab-small-site', 'lab-previous-release', 'sim-roll-outs'],
  },
  machines: {
    paths: [
      feature('machines'),
      'src/adapters/machine/**',
      'src/config/{change,check-rules,lan,machine-rules}.ts',
      'src/core/*/lan.ts',
      'src/os/boot/{lan-links,reload,staged-change,undo}.ts',
    ],
    parts: ['lab-unlike-machines', 'lab-rollout'],
  },
  gitops: { paths: [feature('rollout-object'), 'src/adapters/k3s/rollout-*.ts'], parts: ['lab-gitops'] },
  registries: { paths: ['src/os/registry/**'], parts: ['lab-mixed-site', 'lab-small-site'] },
  pods: {
    paths: [
      feature('{manifests,pods}'),
      'src/adapters/k3s/{addons,coredns,host-path*,manifests,pod*,probe-pod}.ts',
    ],
    parts: ['lab-application', 'lab-life-with-pods'],
  },
  applications: {
    paths: [feature('apps'), 'src/{,cli/,client/,adapters/k3s/}apps/**'],
    parts: ['lab-application'],
  },
  volumes: {
    paths: [feature('volumes'), 'src/adapters/volumes/**', 'src/{client,cli/commands}/volume*.ts'],
    parts: ['lab-volumes', 'lab-large-volume'],
  },
  operations: {
    paths: ['src/agent/operations/**', 'simulations/sequences/**'],
    parts: ['outcomes', 'pairs', 'shop-pairs', 'overlaps', 'sequence-mutants'],
  },
  status: {
    paths: [
      'src/core/status/**',
      feature('{events,metrics,node-status,site,status}'),
      'src/{dashboard,cli/dashboard,site-view}/**',
    ],
    parts: ['lab-observing', 'lab-causes'],
  },
  alerts: {
    paths: [feature('{alerts,fleet}'), 'src/{cli,client}/fleet/**', 'src/system/{outbound,proxy}.ts'],
    parts: ['lab-alerts', 'lab-unattended'],
  },
  'site-folder': {
    paths: [
      'src/client/folder/**',
      'src/cli/{iso,machines}/**',
      'src/cli/{site-*,commands/{init,iso,site}}.ts',
    ],
    parts: ['lab-three-commands', 'lab-second-year'],
  },
  os: {
    paths: ['src/os/{boot,disk,install,model,rootfs,wiring}/**', 'src/os/ports.ts'],
    parts: ['lab-whole', 'vm-life', 'all-cases', 'all-system-cases'],
  },
  images: { paths: ['src/os/image/**'], parts: ['lab-whole', 'lab-dockerfile', 'vm-life'] },
  // Every machine test depends on the kernel, on systemd and on what else the image contains.
  'image-packages': { paths: ['src/os/image/packages.ts', 'src/lab/vm/qemu.ts'], parts: ['vm-*'] },
  'real-kernel': {
    paths: [
      'src/os/image/initrd/init.sh',
      'src/os/boot/mounts.ts',
      'src/os/install/{writer-process,yielding-disk}.ts',
      'src/adapters/volumes/snapshot.sh',
    ],
    parts: ['vm-worker'],
  },
  packages: {
    paths: ['package-lock.json', 'scripts/{build,package,*bundle*}.ts', 'scripts/{package,program}/**'],
    parts: ['lab-installation'],
  },
  publishing: { paths: ['scripts/release.ts', 'scripts/release/**'], parts: ['lab-publishing'] },
  lab: { paths: ['src/lab/*', 'src/lab/{machine,os}/**', 'src/cli/commands/lab*.ts'], parts: ['lab-readme'] },
  emulation: { paths: ['src/lab/vm/**', 'src/cli/commands/{vm*,lab-verbs}.ts'], parts: ['vm-life'] },
  // Everything runs on these, so only the release tier covers them fully. `life` plays each command once.
  shared: {
    paths: [
      'src/*.ts',
      'src/{api,components,config,errors,system,terminal}/**',
      'src/{adapters,agent,cli,client}/*.ts',
      'src/{agent/api,agent/runtime,cli/commands,client/kairos}/**',
    ],
    parts: ['lab-life'],
  },
  ...hardware,
}
