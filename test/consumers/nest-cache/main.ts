// shared-cache.ts is the example of docs/guides/keyv.md.
import { CACHE_MANAGER, type Cache, CacheInterceptor } from "@nestjs/cache-manager";
import { Controller, Delete, Get, Inject, Module, Put, UseInterceptors } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { SharedCacheModule } from "./shared-cache.js";

@Controller("price")
class PriceController {
  constructor(@Inject(CACHE_MANAGER) private readonly cache: Cache) {}

  @Get()
  @UseInterceptors(CacheInterceptor)
  read(): string {
    return String(Math.random());
  }

  @Put()
  async change(): Promise<void> {
    await this.cache.set("/price", "2");
  }

  @Delete()
  async forget(): Promise<void> {
    await this.cache.del("/price");
  }
}

@Module({ imports: [SharedCacheModule], controllers: [PriceController] })
class Application {}

const app = await NestFactory.create(Application, { logger: ["error", "warn"] });
process.once("SIGTERM", () => void app.close());
await app.listen(Number(process.argv[2]), "127.0.0.1");
