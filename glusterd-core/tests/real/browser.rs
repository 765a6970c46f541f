//! The page in a browser: it shows what happens while it happens.

use super::field::SETTLE;
use super::operators::{TOKEN, with_tokens};
use super::sandbox::Sandbox;
use nix::sched::{CloneFlags, setns};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs::File;
use std::time::{Duration, Instant};
use thirtyfour::prelude::*;

const LOOK: Duration = Duration::from_millis(50);
const RED_WITHIN: Duration = Duration::from_secs(3);
/// It ends with the sandbox: the time limit of one command does not fit it.
const DRIVER: &str = "setsid chromedriver --port=9515 > /run/driver.log 2>&1 &";

/// Answers for hours that the daemon has not run yet.
const HOURS: &str = r#"
const real = window.fetch;
const trend = [{ brick: "node1:/srv/b/w", at: [0, 36000], used: [100, 500], to_heal: [0, 7] }];
window.fetch = async (path, more) =>
  String(path).endsWith("/trend") ? new Response(JSON.stringify(trend)) : real(path, more);
"#;

/// A browser that runs in the sandbox, driven from a thread that has gone into its network.
fn browse(sandbox: &Sandbox, look: impl AsyncFnOnce(&WebDriver) -> WebDriverResult<()> + Send) {
    sandbox.spawn(DRIVER).wait().unwrap();
    sandbox.until("the driver listens", SETTLE, |sandbox| {
        sandbox.sh("exec 3<> /dev/tcp/127.0.0.1/9515").exit == 0
    });
    let network = File::open(sandbox.network()).unwrap();
    let work = || {
        setns(network, CloneFlags::CLONE_NEWNET).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut wanted = DesiredCapabilities::chrome();
            for word in ["headless=new", "no-sandbox", "disable-gpu", "disable-dev-shm-usage"] {
                wanted.add_arg(&format!("--{word}"))?;
            }
            wanted.add_arg("--user-data-dir=/run/chromium")?;
            let browser = WebDriver::new("http://127.0.0.1:9515", wanted).await?;
            let seen = look(&browser).await;
            browser.quit().await?;
            seen
        })
    };
    let seen: WebDriverResult<()> =
        std::thread::scope(|threads| threads.spawn(work).join().unwrap());
    let log = sandbox.read("/run/driver.log");
    seen.unwrap_or_else(|error| panic!("{error}\n{log}"));
}

async fn shown(browser: &WebDriver, selector: &str) -> WebDriverResult<WebElement> {
    browser.query(By::Css(selector)).wait(SETTLE, LOOK).first().await
}

/// By the keyboard alone. The page draws its cards anew at any time, so the button is found and focused in one step.
async fn press(browser: &WebDriver, label: &str) -> WebDriverResult<()> {
    let focus = "[...document.querySelectorAll('button')].find((it) => it.textContent === arguments[0]).focus();";
    browser.execute(focus, vec![json!(label)]).await?;
    browser.action_chain().send_keys(Key::Enter).perform().await
}

/// Kills a brick, and returns how long the page took to show it.
async fn kill_brick(browser: &WebDriver, sandbox: &Sandbox) -> WebDriverResult<Duration> {
    shown(browser, "[data-brick='node1:/srv/b/b'] .good").await?;
    sandbox.sh("kill -9 $(pgrep -f 'glusterfsd.*brick-name /srv/b/b')");
    let begun = Instant::now();
    shown(browser, "li.error[data-brick='node1:/srv/b/b']").await?;
    let took = begun.elapsed();
    shown(browser, "#findings li.error[data-code='brick-down']").await?;
    Ok(took)
}

async fn start_brick(browser: &WebDriver) -> WebDriverResult<()> {
    press(browser, "Start missing bricks").await?;
    shown(browser, "dialog[open] #yes").await?.click().await?;
    shown(browser, "[data-brick='node1:/srv/b/b'] .good").await.map(drop)
}

/// Keeps pictures of a phone and a desk, light and dark, for people to look at. Nothing may be wider than the window.
async fn take_pictures(browser: &WebDriver) -> WebDriverResult<()> {
    let tools = browser.cdp();
    let look = "scrollTo(0, 0); \
                return [document.documentElement.scrollWidth, getComputedStyle(document.body).backgroundColor];";
    let mut backgrounds = BTreeSet::new();
    for (width, scheme) in [(360, "light"), (360, "dark"), (1280, "light"), (1280, "dark")] {
        let size = json!({"width": width, "height": 1400, "deviceScaleFactor": 1, "mobile": false});
        tools.send_raw("Emulation.setDeviceMetricsOverride", size).await?;
        let media = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        tools.send_raw("Emulation.setEmulatedMedia", media).await?;
        let (used, background): (u32, String) =
            browser.execute(look, Vec::new()).await?.convert()?;
        assert!(used <= width, "the page takes {used} of {width} pixels");
        backgrounds.insert(background);
        let file = format!("{}/page-{width}-{scheme}.png", env!("CARGO_TARGET_TMPDIR"));
        std::fs::write(&file, browser.screenshot_as_png().await?).unwrap();
        println!("{file}");
    }
    assert_eq!(backgrounds.len(), 2, "light and dark: {backgrounds:?}");
    Ok(())
}

#[test]
fn a_dead_brick_turns_red_in_an_open_page() {
    let sandbox = with_tokens();
    sandbox.must("volume create v replica 2 node1:/srv/b/a node1:/srv/b/b force");
    sandbox.must("volume start v");
    browse(&sandbox, async |browser| {
        browser.goto("http://127.0.0.1:24010/").await?;
        shown(browser, "[data-brick='node1:/srv/b/b'] .good").await?;
        browser.execute("window.neverReloaded = true;", Vec::new()).await?;
        press(browser, "Token …").await?;
        shown(browser, "dialog[open] #secret").await?.send_keys(format!("{TOKEN}\n")).await?;
        shown(browser, "[data-volume='v'] .buttons").await?;

        // The best of three counts: other tests use the processors too.
        let mut times = Vec::new();
        for _ in 0..3 {
            times.push(kill_brick(browser, &sandbox).await?);
            start_brick(browser).await?;
        }
        println!("a dead brick is red after {times:?}");
        assert!(times.iter().any(|took| *took < RED_WITHIN), "{times:?}");
        let by_page =
            "//*[@id='history']/li[contains(., 'volume start v force')][contains(., 'alice')]";
        browser.query(By::XPath(by_page)).wait(SETTLE, LOOK).first().await?;

        sandbox.must("volume set v user.mark seen");
        // One query, because the page may draw the entry anew between two.
        let newest = By::XPath(
            "//*[@id='history']/li[1][contains(., 'user.mark: (nothing)')]\
             [contains(., 'volume set v user.mark seen')][contains(., 'root')]",
        );
        browser.query(newest).wait(SETTLE, LOOK).first().await?;

        browser.execute(HOURS, Vec::new()).await?;
        sandbox.must("volume create w node1:/srv/b/w force");
        shown(browser, "[data-brick='node1:/srv/b/w'] svg.healing polyline").await?;
        kill_brick(browser, &sandbox).await?;
        take_pictures(browser).await?;
        let same = browser.execute("return window.neverReloaded === true;", Vec::new()).await?;
        assert_eq!(same.json(), &json!(true), "the page was reloaded");
        Ok(())
    });
}
