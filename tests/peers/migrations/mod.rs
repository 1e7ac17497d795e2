//! The migration of `docs/named-locks.md`, with real migration tools: three replicas start at once on a new database.

use std::path::Path;

use anyhow::{Context as _, Result};
use support::postgres::{PASSWORD, Postgres, USER};

use crate::document::Document;
use crate::script::{Script, ScriptResult};

const SCHEMA: &str = "?schema=bellwether";
/// The first step fails if it runs twice, and the second if the first was skipped.
const STEPS: [&str; 2] = ["CREATE TABLE orders (id int); SELECT pg_sleep(0.3)", "INSERT INTO orders VALUES (1)"];

/// A tool's command, and the files of a project with the two steps.
struct Project {
    command: &'static str,
    files: Vec<(&'static str, String)>,
}

fn flyway() -> Project {
    let settings = "flyway.url=jdbc:postgresql://${ADDRESS}/shop\nflyway.user=app\nflyway.password=${PGPASSWORD}\n\
                    flyway.locations=filesystem:.\n";
    let files = [("flyway.conf", settings), ("V1__table.sql", STEPS[0]), ("V2__row.sql", STEPS[1])];
    Project { command: "flyway migrate", files: files.map(|(name, text)| (name, text.to_owned())).into() }
}

fn alembic() -> Project {
    let environment = "import os, sqlalchemy\nfrom alembic import context\n\
        with sqlalchemy.create_engine(f\"postgresql+psycopg://app@{os.environ['ADDRESS']}/shop\").begin() as connection:\n \
        context.configure(connection=connection)\n context.run_migrations()\n";
    let step = |at: usize, before| {
        format!(
            "from alembic import op\nrevision, down_revision = 'v{at}', {before}\ndef upgrade(): op.execute('{}')\n",
            STEPS[at]
        )
    };
    let files = vec![
        ("alembic.ini", "[alembic]\nscript_location = .\n".to_owned()),
        ("env.py", environment.to_owned()),
        ("versions/v0.py", step(0, "None")),
        ("versions/v1.py", step(1, "'v0'")),
    ];
    Project { command: "migrations-python -m alembic upgrade head", files }
}

fn django() -> Project {
    let settings = "import os\nhost, port = os.environ['ADDRESS'].split(':')\nINSTALLED_APPS = ['shop']\nDATABASES = {'default': \
        {'ENGINE': 'django.db.backends.postgresql', 'NAME': 'shop', 'USER': 'app', 'HOST': host, 'PORT': port}}\n";
    let step = |at: usize, before| {
        format!(
            "from django.db import migrations\nclass Migration(migrations.Migration):\n dependencies = [{before}]\n \
             operations = [migrations.RunSQL('{}')]\n",
            STEPS[at]
        )
    };
    let files = vec![
        ("settings.py", settings.to_owned()),
        ("shop/__init__.py", String::new()),
        ("shop/migrations/__init__.py", String::new()),
        ("shop/migrations/v0.py", step(0, "")),
        ("shop/migrations/v1.py", step(1, "('shop', 'v0')")),
    ];
    Project { command: "migrations-python -m django migrate --settings settings", files }
}

fn new_database() -> Result<Postgres> {
    let server = Postgres::start()?;
    server.sql(&format!("CREATE DATABASE shop OWNER {USER}"))?;
    Ok(server)
}

impl Project {
    /// Runs the documented line with this tool, and with `schema` in place of its parameter.
    fn start(&self, server: &Postgres, schema: &str) -> Result<Script> {
        let (document, address) = (Document::read("named-locks.md")?, server.address().to_string());
        let line = document.example("migrate")?.replace("@db/", &format!("@{address}/"));
        let line = line.replace(SCHEMA, schema).replace("./manage.py migrate", self.command);
        let programs = Path::new(support::program()).parent().context("the program has no folder")?;
        let path = format!("{}:{}", programs.display(), std::env::var("PATH")?);
        let environment = [("PATH", path), ("ADDRESS", address), ("PGPASSWORD", PASSWORD.to_owned())];
        let files: Vec<_> = self.files.iter().map(|(name, text)| (*name, text.as_str())).collect();
        Script::start(&line, &files, &environment.map(|(name, value)| (name.to_owned(), value)))
    }

    fn migrates_once(&self, server: &Postgres) -> Result<()> {
        for replica in [(); 3].map(|()| self.start(server, SCHEMA)) {
            let ended = replica?.wait()?;
            assert!(ended.code == Some(0) && !ended.err.contains("WARN "), "{ended:?}");
        }
        assert_eq!(server.sql_in("shop", "SELECT count(*) FROM public.orders")?, "1");
        Ok(())
    }
}

#[test]
fn flyway_migrates_a_new_database() -> Result<()> {
    flyway().migrates_once(&new_database()?)
}

#[test]
fn alembic_migrates_a_new_database() -> Result<()> {
    alembic().migrates_once(&new_database()?)
}

#[test]
fn django_migrates_a_new_database() -> Result<()> {
    django().migrates_once(&new_database()?)
}

#[test]
fn control_without_the_schema_flyway_refuses_until_the_warning_is_followed() -> Result<()> {
    let server = new_database()?;
    let ScriptResult { code, err, .. } = flyway().start(&server, "")?.wait()?;
    assert!(code == Some(1) && err.contains("non-empty schema"), "{code:?}: {err}");
    let advice = err.lines().find_map(|line| line.split_once("Then run: ")).with_context(|| err.clone())?.1;
    server.sql_in("shop", advice)?;
    assert_eq!(flyway().start(&server, SCHEMA)?.wait()?.code, Some(0));
    assert_eq!(server.sql_in("shop", "SELECT count(*) FROM public.orders")?, "1");
    Ok(())
}
