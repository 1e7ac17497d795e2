"""An application of Celery that knows nothing of Bellwether."""

import job
from celery import Celery

app = Celery("tasks")
app.task(name="work")(job.work)
app.conf.beat_schedule = {"work": {"task": "work", "schedule": 1.0}}
