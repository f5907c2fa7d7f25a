"""A program that mounts an image, freezes it on request, and cleans up when its input ends, however the test ended.

Its arguments are the image and the mount point. It reads the lines `freeze`, `thaw` and `adopt PID`, and confirms each.
"""

import contextlib
import os
import select
import signal
import subprocess
import sys

# In seconds. A test that blocks on its own frozen disk can neither ask for the thaw nor be killed.
LONGEST_FREEZE = 240


def serve(directory, processes):
    def fsfreeze(flag, **options):
        # The path would name the machine's own file system if anything unmounted the image.
        subprocess.run(["fsfreeze", flag, f"/proc/self/fd/{directory}"], pass_fds=[directory], **options)

    def thaw():
        fsfreeze("--unfreeze", stderr=subprocess.DEVNULL)

    try:
        while True:
            print("done", flush=True)
            if not select.select([sys.stdin], [], [], LONGEST_FREEZE)[0]:
                thaw()
            match sys.stdin.readline().split():
                case ["freeze"]:
                    fsfreeze("--freeze", check=True)
                case ["thaw"]:
                    thaw()
                case ["adopt", pid]:
                    processes.append(os.pidfd_open(int(pid)))
                case _:
                    return
    finally:
        thaw()


def main(image, path):
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)
    processes = []
    try:
        directory = os.open(path, os.O_RDONLY)
        assert os.fstat(directory).st_dev != os.stat(image).st_dev, f"{path} is not mounted"
        serve(directory, processes)
    finally:
        # The kernel detaches the loop device when its last user has exited.
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(process, signal.SIGKILL)
        subprocess.run(["umount", "--lazy", path], check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
