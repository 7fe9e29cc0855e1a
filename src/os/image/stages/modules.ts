// Which kernel modules the initrd contains: pure functions over the text files that depmod writes.

/** Modules that every machine loads first, in this order. Those that are built into the kernel are skipped. */
export const alwaysLoaded: readonly string[] = [
  'loop',
  'dm_mod',
  'dm_verity',
  'squashfs',
  'overlay',
  'isofs',
  'ext4',
  'vfat',
  'nls_cp437',
  'nls_ascii',
  'nls_iso8859_1',
  'sd_mod',
  'sr_mod',
]

/** Watchdog drivers of servers and emulated machines, each with the parameter for its time limit in seconds. */
const watchdogTimes: Readonly<Record<string, string>> = {
  i6300esb: 'heartbeat',
  iTCO_wdt: 'heartbeat',
  sp5100_tco: 'heartbeat',
  hpwdt: 'soft_margin',
  wdat_wdt: 'timeout',
  sbsa_gwdt: 'timeout',
  bcm2835_wdt: 'heartbeat',
}

const watchdogs: readonly string[] = Object.keys(watchdogTimes)

/** Lines for modprobe that set the time limit of each watchdog. Within it, a slow machine must reach systemd. */
export function watchdogOptions(seconds: number): string {
  return Object.entries(watchdogTimes)
    .map(([module, parameter]) => `options ${module} ${parameter}=${seconds}\n`)
    .join('')
}

/** Modules that are loaded when a device or another module needs them. */
const onDemand: readonly string[] = [
  // Buses and controllers of disks and media, in addition to `diskFolders` and `consoleFolders`.
  'virtio_pci',
  'virtio_mmio',
  'virtio_blk',
  'mmc_block',
  // On arm64 boards, whose disks and USB ports wait for the drivers of their power and reset lines.
  ...['onboard_usb_dev', 'onboard_usb_hub', 'usb3503'],
  ...[
    'pcie_brcmstb',
    'reset_raspberrypi',
    'clk_raspberrypi',
    'gpio_raspberrypi_exp',
    'gpio_regulator',
    'fixed',
  ],
  // UFS disks request it without depending on it.
  'governor_simpleondemand',
  'mtip32xx',
  'vmd',
  'pci_hyperv',
  'hv_vmbus',
  'hv_storvsc',
  'xen_blkfront',
  // For an ISO that the firmware fetched over the network into memory.
  'nfit',
  'nd_pmem',
  // Keyboards that are not on USB.
  ...['atkbd', 'i8042', 'hyperv_keyboard', 'virtio_input', 'xen_kbdfront'],
  // Screens: the firmware's framebuffer, and those of virtual machines that have none.
  ...['simpledrm', 'simplefb', 'virtio_gpu', 'xen_fbfront'],
  // The data partition of newer installations.
  'xfs',
  // An encrypted disk, and the TPM that unlocks it.
  'dm_crypt',
  'xts',
  'ecb',
  'aes_generic',
  'aesni_intel',
  'tpm_crb',
  'tpm_tis',
  // Watchdogs, and the chips that Intel's watchdog is behind.
  ...watchdogs,
  'lpc_ich',
  'i2c_i801',
  // Firmware variables, and the checksums and hashes that file systems and dm-verity use.
  'efivarfs',
  'crc32c_generic',
  'crc32c_intel',
  'sha256_generic',
  'sha256_ssse3',
  'crct10dif_pclmul',
  'crct10dif_generic',
]

/** Folders with drivers for disks and media. The live system installs on all of these, so the initrd needs them. */
const diskFolders: readonly string[] = [
  'ata',
  'message/fusion',
  'mmc/host',
  'nvme/host',
  'scsi',
  'ufs',
  'usb/storage',
].map((folder) => `kernel/drivers/${folder}/`)

/** USB controllers, the chips at their ports, and keyboards: `hid_generic` declines those that have a driver of their own. */
const consoleFolders: readonly string[] = [
  'hid',
  'phy',
  ...['cdns3', 'chipidea', 'dwc2', 'dwc3', 'host', 'isp1760', 'mtu3', 'musb', 'phy', 'renesas_usbhs'].map(
    (name) => `usb/${name}`,
  ),
].map((folder) => `kernel/drivers/${folder}/`)

/** Modules of these folders that the initrd leaves out. The installer refuses disks that need them. */
const leftOut: readonly string[] = [
  // Disks on a network, and whatever depends on these: other machines may see the same disks and install on them too.
  'scsi_transport_fc',
  'scsi_transport_iscsi',
  'libfc',
  'libfcoe',
  'nvme_fabrics',
  // These request firmware only once, when they are loaded, and the initrd has none.
  'advansys',
  'aic94xx',
  'qla1280',
  'wd719x',
  'ums_eneub6250',
  // No disks of a server.
  'pata_pcmcia',
  'sdricoh_cs',
  'scsi_debug',
  'pcmcia',
  // No keyboards: sensors, instruments and remote controls.
  ...['amd_sfh', 'hid_sensor_hub', 'industrialio', 'intel_ishtp', 'rc_core', 'snd'],
]

/** Names of the modules that drive disks, by depmod's `modules.dep`. */
export function diskDrivers(modulesDep: string): readonly string[] {
  return driversIn(diskFolders, modulesDep)
}

function driversIn(folders: readonly string[], modulesDep: string): readonly string[] {
  return readDependencies(modulesDep)
    .filter(({ path }) => folders.some((folder) => path.startsWith(folder)))
    .filter(({ path, needs }) => ![path, ...needs].some((each) => leftOut.includes(moduleName(each))))
    .map(({ path }) => moduleName(path))
}

/** Normalised name of a module: `-` and `_` are the same to the kernel. */
export function moduleName(path: string): string {
  const file = path.split('/').at(-1) ?? ''
  return file.replace(/\.ko(\.(xz|zst|gz))?$/, '').replaceAll('-', '_')
}

/**
 * Paths of the wanted modules and of all that they depend on, sorted. `modulesDep` has the lines `path: path path` of
 * depmod's `modules.dep`. Names without a line are skipped: they are built into the kernel, or do not exist.
 */
export function moduleClosure(modulesDep: string, wanted: readonly string[]): readonly string[] {
  const names = new Set(wanted.map((name) => moduleName(name)))
  const found = readDependencies(modulesDep).filter(({ path }) => names.has(moduleName(path)))
  return [...new Set(found.flatMap(({ path, needs }) => [path, ...needs]))].toSorted()
}

/** Paths of all modules of an initrd, sorted. */
export function initrdModules(modulesDep: string): readonly string[] {
  return moduleClosure(modulesDep, [
    ...alwaysLoaded,
    ...onDemand,
    ...diskDrivers(modulesDep),
    ...driversIn(consoleFolders, modulesDep),
  ])
}

/** Wired network cards, and the chips between them and the cable. */
const networkDriver =
  /^kernel\/drivers\/net\/((ethernet|hyperv|mdio|phy|vmxnet3)\/|virtio_net|xen-netfront|usb\/(asix|ax88179|cdc_ether|cdc_ncm|lan78xx|r8152))/

/** Paths of the modules that a network boot needs, sorted. */
export function networkModules(modulesDep: string): readonly string[] {
  const paths = readDependencies(modulesDep).map(({ path }) => path)
  return moduleClosure(
    modulesDep,
    paths.filter((path) => networkDriver.test(path)),
  )
}

/** The lists that busybox reads, by their file names, reduced to `paths`, which are no longer compressed, and `unchanged`. */
export function moduleLists(
  read: (name: string) => string,
  paths: readonly string[],
  unchanged: readonly string[] = [],
): ReadonlyMap<string, string> {
  const renamed = (path: string, plain: string): string => (unchanged.includes(path) ? path : plain)
  const names = new Set([...paths, ...unchanged].map((path) => moduleName(path)))
  const reduced = (
    name: string,
    moduleOf: (words: readonly string[]) => string | undefined,
  ): [string, string] => {
    const lines = read(name).split('\n')
    const kept = lines.filter((line) => names.has(moduleName(moduleOf(line.split(/:? |:$/)) ?? '')))
    return [name, kept.map((line) => `${line.replaceAll(/(\S+\.ko)\.(?:xz|zst|gz)\b/g, renamed)}\n`).join('')]
  }
  return new Map([
    reduced('modules.dep', (words) => words[0]),
    reduced('modules.alias', (words) => words.at(-1)),
  ])
}

function readDependencies(
  modulesDep: string,
): readonly { readonly path: string; readonly needs: readonly string[] }[] {
  return modulesDep
    .split('\n')
    .filter((line) => line.includes(':'))
    .map((line) => {
      const [path = '', rest = ''] = line.split(':', 2)
      return { path, needs: rest.split(' ').filter(Boolean) }
    })
}
