# U-Boot runs this to start systemd-boot. It counts the boots that do not reach the initrd, in an unused sector before
# the first partition. After three in a row, it starts the last good image itself, and if that fails too, the good images
# in turn. count.sh resets the count.
setenv muster_esp ${devnum}:${distro_bootpart}
setenv muster_program EFI/systemd/systemd-bootaa64.efi
setenv muster_boots
if ${devtype} dev ${devnum} && ${devtype} read ${kernel_addr_r} 400 1; then
  env import -t ${kernel_addr_r} 200 muster_boots muster_entries
  if test "x${muster_boots}" = xxxx -o "x${muster_boots}" = xfallback; then
    setenv muster_boots fallback
    setenv muster_last
    setenv muster_others
    for entry in ${muster_entries}; do
      if test -e ${devtype} ${muster_esp} EFI/Linux/${entry}; then
        setenv muster_others ${muster_others} ${muster_last}
        setenv muster_last ${entry}
        setenv muster_program EFI/Linux/${entry}
      fi
    done
    setenv muster_entries ${muster_last} ${muster_others}
    echo "muster: three boots did not reach the initrd: starting ${muster_program}"
  else
    setenv muster_boots x${muster_boots}
  fi
  env export -t -s 200 ${kernel_addr_r} muster_boots muster_entries && ${devtype} write ${kernel_addr_r} 400 1
fi
load ${devtype} ${muster_esp} ${ramdisk_addr_r} ${muster_program} && bootefi ${ramdisk_addr_r}
echo "muster: ${muster_program} did not boot; rebooting in 5 s"
sleep 5
reset
