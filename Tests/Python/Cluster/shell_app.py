"""A Python task that runs a shell script, as the built-in executor does."""

import subprocess

from hero_supervisor import App

app = App("shell")


@app.task
def shell(script):
    subprocess.run(["sh", "-c", script], check=True)
