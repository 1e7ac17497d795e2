"""A scheduled job. Every replica calls it when it is due, and one runs it."""

import bellwether


@bellwether.once("nightly-report", "0 2 * * *", timezone="UTC")
def report() -> None:
    print("the report runs here")


if __name__ == "__main__":
    report()  # In place of your scheduler.
