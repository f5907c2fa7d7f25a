"""The app that the `tasks` part serves and calls."""
from hero_supervisor import App

app = App("bench")


@app.task
def empty(_: object = None) -> None:
    pass
