//! Connection strings, as people and drivers write them.

use super::*;
use crate::tls::SslMode;

/// The URL is from the environment, unless `variables` has none.
fn parse(url: &str, variables: &[(&str, &str)]) -> Result<Settings, String> {
    let (mut flags, mut faults) = (PostgresFlags::default(), Faults::default());
    if variables.is_empty() {
        flags.postgres_url.set(url);
    } else {
        flags.postgres_url.set_by("BELLWETHER_POSTGRES_URL", url);
    }
    let all = [variables, &[("HOME", "/nonexistent"), ("PGUSER", "app")]].concat();
    let lookup = |name: &str| all.iter().find(|(known, _)| *known == name).map(|(_, value)| value.into());
    let settings = Settings::parse(&flags, &lookup, &mut faults);
    faults.finish(settings).map_err(|faults| faults.iter().map(ToString::to_string).collect())
}

#[test]
fn the_url_wins_and_the_variables_fill_its_gaps() {
    let variables = [("PGHOST", "x, /run/pg\n"), ("PGPORT", "7"), ("PGGSSENCMODE", "disable"), ("PGSERVICE", "")];
    for (url, place) in [
        ("", "x:7,[/run/pg]:7/app"),
        ("postgresql://u:hunter2@a,[::1]:2", "a:5432,[::1]:2/u"),
        ("host=a dbname=shop", "a:7/shop"),
        ("postgresql://a/shop?schema=public&pgbouncer=true&connection_limit=1", "a:7/shop?schema=public"),
        ("postgresql://a/shop?sslmode=require&channel_binding=require&options=endpoint%3Dep-1", "a:7/shop"),
        ("jdbc:postgresql://a:1/shop?user=u&password=hunter2&targetServerType=primary", "a:1/shop"),
    ] {
        assert_eq!(parse(url, &variables).map(|it| it.place()), Ok(format!("postgresql://{place}")));
    }
}

#[test]
fn a_bad_setting_is_named_and_no_part_of_a_password_is_shown() {
    for (url, variable, why) in [
        ("postgresql:///shop", ("A", ""), "names no host, and PGHOST is not set"),
        ("", ("PGHOST", "db:5432"), "PGHOST: must be host names"),
        ("host=a,b,c", ("PGPORT", "1,2"), "PGPORT: must be one number"),
        ("host=a", ("PGSERVICE", "shop"), "PGSERVICE: is not supported"),
        ("host=a", ("PGPASSFILE", "/nonexistent"), "PGPASSFILE: \"/nonexistent\" cannot be read"),
        ("host=a sslcrl=x", ("A", ""), "--postgres-url: sslcrl: is not supported"),
        ("host=a sslmode=verify-full", ("A", ""), "set sslrootcert"),
        ("host=a sslmode=require sslrootcert=system", ("A", ""), "needs sslmode=verify-full"),
        ("host=a target_session_attrs=standby", ("A", ""), "must be one of any, read-write, primary"),
        ("postgresql://u:hunter2@a?sslmod=x", ("A", ""), "\"sslmod\" is not supported"),
        ("postgresql://a?password=x&hunter2=y", ("A", ""), "after the password is not supported"),
        ("postgresql://u:1/hunter2@a/b", ("A", ""), "/ as %2F"),
        ("postgresql://u:1?hunter2=@a/b", ("A", ""), "? as %3F"),
        ("postgresql://u:hunter2%@a/b", ("A", ""), "%25"),
        ("postgresql://u:hunter2", ("A", ""), "port: must be one number"),
        ("mysql://u:hunter2@a", ("A", ""), "must begin with postgresql://"),
        ("u:hunter2@a/b?c=d", ("A", ""), "is not a connection string"),
        ("dbname=a;Password=hunter2", ("PGHOST", "a"), "is not a connection string"),
    ] {
        let fault = parse(url, &[variable]).err().expect("the settings are refused");
        assert!(fault.contains(why) && !fault.contains("hunter2"), "{url}: {fault}");
    }
    let on_command_line = parse("postgresql://u:hunter2@a", &[]).err().expect("the password is refused");
    assert!(on_command_line.contains("can read command lines") && !on_command_line.contains("hunter2"));
}

/// Fails with all cases that `judge` has something to say about.
fn check_all<T>(cases: &[T], judge: impl Fn(&T) -> Option<String>) {
    let wrong: Vec<_> = cases.iter().filter_map(judge).collect();
    assert!(wrong.is_empty(), "{} of {} are wrong:\n{}", wrong.len(), cases.len(), wrong.join("\n"));
}

/// Any variable makes [`parse`] take the URL from the environment.
const IN_VARIABLE: &[(&str, &str)] = &[("A", "")];

#[test]
fn a_password_behind_a_wrong_separator_is_refused_and_not_shown() {
    let places = [
        "postgresql://a",
        "postgresql://a:1",
        "postgresql://a/shop",
        "jdbc:postgresql://a/shop?user=app",
        "postgresql://a?dbname=shop",
        "postgresql://?host=/run/pg",
        "postgresql://a?application_name=web",
        "postgresql://a?options=-cjit=off",
        "postgresql://a?passfile=/a",
        "postgresql://a?sslrootcert=/a",
        "postgresql://a?search_path=a,b",
        "postgresql://a?pgbouncer=true",
        "host=a dbname=shop",
        "host=a user=",
    ];
    let mut cases = Vec::new();
    for place in places {
        for separator in ["&", "&amp;", "?", ";", ",", " ", "\n", "#", "/", ":", "%26", "%3F", "%20", ""] {
            for label in ["password=", "Password = ", "PGPASSWORD=", "pwd=", "password%3D", "sslpassword="] {
                cases.push((format!("{place}{separator}{label}hunter2"), ("A", "")));
            }
        }
    }
    // In these the separator is the right one.
    cases.retain(|(url, _)| !parse(url, &[]).is_err_and(|fault| fault.contains("can read command lines")));
    let others = [
        "postgresql://a/shop;pass=hunter2",
        "postgresql://a/shop&token=hunter2",
        "postgresql://a/shop:hunter2",
        "postgresql://a/shop;hunter2",
        "postgresql://a?user=app;password:hunter2",
        "postgresql://a?password:hunter2==",
        "postgresql://a?passwordhunter2==",
        "postgresql://app;hunter2@a",
        "postgresql://app%3Ahunter2@a/shop",
        "postgresql://app&password=hunter2@a/shop",
        "host=a dbname=postgresql://app:hunter2@a/shop",
    ];
    cases.extend(others.map(|url| (url.into(), ("A", ""))));
    cases.push(("host=a".into(), ("PGDATABASE", "postgresql://app:hunter2@a/shop")));
    cases.push(("host=a".into(), ("PGDATABASE", "shop password=hunter2")));
    check_all(&cases, |(url, variable)| match parse(url, &[*variable]) {
        Ok(_) => Some(format!("{url:?} is accepted")),
        Err(fault) => fault.contains("hunter2").then_some(fault),
    });
}

#[test]
fn a_password_and_names_that_only_look_like_one_are_kept() {
    for (url, password) in [
        ("postgresql://u:endpoint=ep-1;password=a+b@a", "endpoint=ep-1;password=a+b"),
        ("postgresql://a?password=a+b;c=d", "a+b;c=d"),
        ("jdbc:postgresql://a/shop?password=a+b%2B", "a b+"),
        ("host=a password=a&b=c", "a&b=c"),
        ("postgresql://team%3Aapp:x@a/R&D", "x"),
        ("postgresql://u:x@/passwords?host=/cloudsql/pass:region:one", "x"),
        ("postgresql://u:x@a/a%26b%3Dc?options=-c%20app.password=1%20-c%20password_encryption=md5", "x"),
    ] {
        let read = parse(url, IN_VARIABLE).map(|it| matches!(it.password, Password::Given(given) if given == password));
        assert_eq!(read, Ok(true), "{url}");
    }
}

/// Each URL, and its hosts, database, schema and options.
const READ: &[(&str, &str)] = &[
    // libpq
    ("host=a host=b", "b:5432/app"),
    ("postgresql://a:1/x?host=b&dbname=shop", "b:1/shop"),
    ("postgresql://a/a+b?options=-c%20TimeZone=Etc/GMT+1", "a:5432/a+b -c TimeZone=Etc/GMT+1"),
    ("postgresql://a/x?options=-csearch_path%3Deu", "a:5432/x -csearch_path=eu"),
    ("postgresql://a/x?target_session_attrs=prefer-standby&krbsrvname=p&max_protocol_version=latest", "a:5432/x"),
    // SQLAlchemy
    ("postgresql+psycopg2://app@/shop?host=db-1&host=db-2", "db-1:5432,db-2:5432/shop"),
    ("postgresql+psycopg://app@/x?host=a,b&port=1&port=2", "a:1,b:2/x"),
    ("postgresql://app@/x?host=a:1&host=b:2&host=c", "a:1,b:2,c:5432/x"),
    ("postgresql+asyncpg://app@/x?host=a:1&prepared_statement_cache_size=0", "a:1/x"),
    ("postgresql+psycopg2://a/x?options=-c+search_path%3Deu", "a:5432/x -c search_path=eu"),
    ("postgresql://a/x?options=-c+search_path%3Deu", "a:5432/x -c search_path=eu"),
    ("postgresql://a/x?options=-csearch_path%3Deu+-cjit%3Doff", "a:5432/x -csearch_path=eu -cjit=off"),
    // Django
    ("postgis://a/x?conn_max_age=600&currentSchema=eu", "a:5432/x?schema=eu"),
    ("pgsql://%2Fcloudsql%2Fp%3Ar%3Ai/x", "[/cloudsql/p:r:i]:5432/x"),
    // JDBC
    ("jdbc:postgresql://a/x?stringtype=unspecified&loginTimeout=10&gssEncMode=disable&readOnly=false", "a:5432/x"),
    ("jdbc:postgresql://a:1,b:2/x?targetServerType=preferPrimary&hostRecheckSeconds=1", "a:1,b:2/x"),
    ("jdbc:postgresql://a/x?currentSchema=Shop", "a:5432/x?schema=shop"),
    ("jdbc:postgresql://a/x?currentSchema=%22Shop%22", "a:5432/x?schema=Shop"),
    (
        "jdbc:postgresql://a/x?currentSchema=eu,+public&options=-c+jit=off",
        r"a:5432/x -c jit=off -c search_path=eu,\ public",
    ),
    // Prisma, node-postgres
    (
        "postgresql://a/x?schema=Shop&max_idle_connection_lifetime=1&sslaccept=accept_invalid_certs",
        "a:5432/x?schema=Shop",
    ),
    ("postgresql://localhost/x?host=/cloudsql/p:r:i", "[/cloudsql/p:r:i]:5432/x"),
    ("postgres://a/x?uselibpqcompat=true&statement_timeout=1&query_timeout=1", "a:5432/x"),
    // pgx, GORM
    ("postgres://a/x?pool_max_conn_lifetime=1h&default_query_exec_mode=exec&search_path=eu", "a:5432/x?schema=eu"),
    ("host=a database=x TimeZone=Asia/Shanghai", "a:5432/x"),
    // Rails, Ecto, sqlx
    ("postgres://a/x?pool=5&encoding=unicode&prepared_statements=false&schema_search_path=eu", "a:5432/x?schema=eu"),
    ("postgres://a?username=u@v", "a:5432/u@v"),
    ("ecto://localhost/x?pool_size=10&timeout=1&socket_dir=/run/pg", "[/run/pg]:5432/x"),
    (
        "postgres://a/x?statement-cache-capacity=0&options[search_path]=eu&options[jit]=off",
        "a:5432/x?schema=eu -c jit=off",
    ),
    // Heroku, Neon, Supabase, Cloud SQL, CloudNativePG
    ("postgres://u:p@a:1/x?reconnect=true", "a:1/x"),
    ("postgresql://a/x?sslmode=require&channel_binding=require&options=endpoint%3Dep-1", "a:5432/x endpoint=ep-1"),
    ("postgres://postgres.ref:p@a:6543/x?supa=base-pooler.x&workaround=supabase-pooler.vercel", "a:6543/x"),
    ("postgresql+pg8000://u:p@/x?unix_sock=/cloudsql/p:r:i/.s.PGSQL.5433", "[/cloudsql/p:r:i]:5433/x"),
    ("postgresql+asyncpg://u:p@/x?host=/cloudsql/p:r:i/.s.PGSQL.5432", "[/cloudsql/p:r:i]:5432/x"),
    ("jdbc:postgresql://pg-rw.shop:5432/app?password=p&user=app", "pg-rw.shop:5432/app"),
];

#[test]
fn a_url_reaches_what_its_driver_reaches() {
    check_all(READ, |(url, expected)| {
        let read = parse(url, IN_VARIABLE).map(|it| format!("{} {}", it.place(), it.options.unwrap_or_default()));
        (read.as_deref().map(str::trim_end) != Ok(&format!("postgresql://{expected}")))
            .then(|| format!("{url}: {read:?}"))
    });
}

#[test]
fn a_url_gets_the_protection_that_its_driver_gives() -> anyhow::Result<()> {
    use SslMode::{Disable, Prefer, Require, VerifyCa, VerifyFull};
    let root = tempfile::NamedTempFile::new()?;
    std::fs::write(&root, support::certificates::Authority::new("root")?.cert_pem)?;
    let cases = [
        ("postgresql://a?ssl=true", Require),
        ("postgresql://a?ssl=false", Disable),
        ("postgresql+asyncpg://a?ssl=verify-ca&sslrootcert=ROOT", VerifyCa),
        ("jdbc:postgresql://a/x?ssl=true&sslrootcert=ROOT", VerifyFull),
        ("jdbc:postgresql://a/x?ssl&sslrootcert=ROOT", VerifyFull),
        ("jdbc:postgresql://a/x?ssl=false", Prefer),
        ("jdbc:postgresql://a/x?sslmode=REQUIRE&ssl=true&sslNegotiation=direct", Require),
        ("jdbc:postgresql://a/x?ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory", Require),
        ("ecto://a/x?ssl=true&sslrootcert=ROOT", VerifyFull),
        ("postgres://a?sslmode=no-verify", Require),
        ("postgres://a?ssl-mode=verify-ca&ssl-ca=ROOT", VerifyCa),
        ("postgresql://a?sslmode=require&sslaccept=strict&sslcert=ROOT", VerifyFull),
        ("postgresql://a?sslaccept=strict&sslrootcert=ROOT", VerifyFull),
        ("postgresql://a?sslaccept=strict&sslmode=disable", Disable),
        ("postgresql://a?sslmode=require&sslaccept=accept_invalid_certs&sslcert=ROOT", Require),
    ];
    check_all(&cases, |(url, expected)| {
        let read = parse(&url.replace("ROOT", &root.path().to_string_lossy()), IN_VARIABLE).map(|it| it.tls.mode as u8);
        (read != Ok(*expected as u8)).then(|| format!("{url}: {read:?}"))
    });
    Ok(())
}

#[test]
fn a_url_that_drivers_read_differently_or_that_cannot_be_obeyed_is_refused() {
    let cases = [
        ("postgresql:///x?host=a&host=b", "host=a,b"),
        ("postgresql+psycopg:///x?host=a:1&host=b:2&port=3", "host=a,b&port=1,2"),
        ("postgresql://a/x?options=-csearch_path=eu&options=-cjit=off", "options twice"),
        ("postgresql://a/x?database=y", "database: contradicts"),
        ("postgresql://a/x?schema=eu&currentSchema=us", "currentSchema: contradicts"),
        ("postgresql://a/x?schema=a'b", "must be one name"),
        ("postgresql://a/x&sslmode=require", "wrong separator"),
        ("postgresql://a/x?pgbouncer=true?sslmode=require", "wrong separator"),
        ("postgresql://a/x?application_name=web;sslmode=require", "wrong separator"),
        ("jdbc:postgresql://a/x+y", "%2B"),
        ("postgres://u@//cloudsql/p:r:i/x", "?host=/"),
        ("jdbc:postgresql:///x?cloudSqlInstance=p:r:i", "cloudSqlInstance: is not supported"),
        ("jdbc:postgresql://a/x?sslfactory=org.postgresql.ssl.DefaultJavaSSLFactory", "sslfactory: is not supported"),
        ("jdbc:postgresql://a/x?gssEncMode=require", "gssEncMode: is not supported"),
        ("postgresql://a/x?sslidentity=a.p12", "sslidentity: is not supported"),
        ("postgresql://a/x?sslcert=ca.pem", "name it sslrootcert"),
        ("postgresql://a/x?sslaccept=any", "must be one of"),
        ("postgresql://a/x?role=admin", "role: is not supported"),
        ("postgresql://a/x?sslMode=require", "correct its name"),
    ];
    check_all(&cases, |(url, why)| {
        let read = parse(url, &[("PGHOST", "a")]).map(|it| it.place());
        (!read.as_ref().is_err_and(|fault| fault.contains(why))).then(|| format!("{url}: {read:?}"))
    });
}
