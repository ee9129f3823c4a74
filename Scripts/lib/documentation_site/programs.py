"""Runs the programs that the site is built with."""
import pathlib
import shutil
import subprocess
import sys


def run(*command: str | pathlib.Path) -> str:
    """-> the output of a command that must succeed"""
    if not shutil.which(command[0]):
        sys.exit(f"** docs: {command[0]} is missing; install it and put it on the PATH")
    result = subprocess.run(command, stdout=subprocess.PIPE, encoding="utf-8")
    if result.returncode:
        sys.exit(f"{result.stdout}** docs: {command[0]} failed; see its messages above")
    return result.stdout
